"""Real forks, real signals, and the end of a program."""

import signal

import pytest

from kunci_client.testing import TestServer
from support import LONG, SDK, holder, python, until_waiters

PROGRAMS = SDK / "tests" / "programs.py"


@pytest.mark.parametrize(
    "program",
    [
        "the_child_loses_the_locks_and_the_parent_keeps_them",
        "the_child_neither_uses_nor_ends_the_session_of_its_parent",
        "the_child_has_none_of_the_connections",
        "the_child_neither_ends_the_watch_of_its_parent_nor_reports_its_lock",
        "a_grandchild_can_use_the_client",
        "forks_are_safe_while_threads_are_busy",
        "the_workers_of_a_pool_take_turns",
        "the_child_of_a_running_loop_can_run_its_own",
        "a_program_ends_although_it_holds_locks",
    ],
)
def test_a_program_passes_without_a_complaint(kunci: TestServer, program: str) -> None:
    with python(kunci, PROGRAMS, program) as process:
        assert process.communicate(timeout=2 * LONG) == ("", "")
    assert process.returncode == 0


@pytest.mark.parametrize(
    "program", ["wait_on_a_thread", "wait_and_clean_up_nothing", "wait_on_a_loop"]
)
def test_ctrl_c_leaves_neither_a_waiter_nor_a_lock(kunci: TestServer, program: str) -> None:
    kunci.freeze()
    kunci.hold("r")
    # The cancel needs a second try, for which the ending program has to wait.
    kunci.refuse_answers("cancel")
    with python(kunci, PROGRAMS, program) as process:
        until_waiters(kunci, 1)
        process.send_signal(signal.SIGINT)
        assert process.communicate(timeout=LONG)[1].endswith("KeyboardInterrupt\n")
    assert kunci.client().status("r").queue_length == 0
    assert holder(kunci, "outer") is None


@pytest.mark.parametrize(
    "program",
    [
        "descriptors_are_closed",
        "the_thread_of_a_session_is_killed",
        "the_timer_of_renewals_fails",
        "the_numbers_go_to_sockets_of_the_program",
        "a_body_is_cancelled_and_a_task_is_answered",
        "the_thread_of_a_watch_is_killed",
        "the_thread_of_a_lookup_dies",
    ],
)
def test_a_program_outlives_a_thread_of_the_library(kunci: TestServer, program: str) -> None:
    with python(kunci, SDK / "tests" / "dying_programs.py", program) as process:
        assert process.communicate(timeout=2 * LONG) == ("", "")
    assert process.returncode == 0
