"""Tests what a stall excuses. `run.py --check` runs these tests."""

from unittest import TestCase

from excuses import EventVerdict, Span, Stall, confirmed, disk_explains, machine_stood_still, stalled_seconds

QUICK = [Span(turn / 100, turn / 100 + 0.005) for turn in range(97)]
# Of 100 renewals, the second slowest decides.
DELAYED = [*QUICK, *[Span(10, 10.3)] * 3]
RUN = Span(10, 20)


class DiskStalls(TestCase):
    def test_a_stall_excuses_only_as_much_delay_as_it_lasted(self) -> None:
        self.assertTrue(disk_explains(DELAYED, [Stall(10, 10.21)]))
        self.assertFalse(disk_explains(DELAYED, [Stall(10, 10.19)]))

    def test_only_the_part_of_a_stall_within_the_renewal_counts(self) -> None:
        self.assertFalse(disk_explains(DELAYED, [Stall(5, 9), Stall(9, 10.05), Stall(10.25, 15)]))

    def test_a_stall_during_the_slowest_renewal_excuses_no_other(self) -> None:
        self.assertFalse(disk_explains([*DELAYED, Span(12, 13)], [Stall(12, 13)]))

    def test_a_stall_that_the_load_may_have_caused_excuses_nothing(self) -> None:
        self.assertTrue(disk_explains(DELAYED, [Stall(10, 10.3, traffic_bytes=4_000_000)]))
        self.assertFalse(disk_explains(DELAYED, [Stall(10, 10.3, traffic_bytes=4_000_001)]))

    def test_a_run_without_renewals_has_no_excuse(self) -> None:
        self.assertFalse(disk_explains([], [Stall(0, 20)]))

    def test_stalls_add_up_and_their_overlap_counts_once(self) -> None:
        self.assertEqual(stalled_seconds(RUN, [Stall(17, 18), Stall(11, 14), Stall(12, 13), Stall(13, 15)]), 5)


class MachineStalls(TestCase):
    def test_short_stalls_count_only_if_they_are_close_together(self) -> None:
        self.assertTrue(machine_stood_still(RUN, [Stall(at, at + 0.1) for at in (11, 11.15, 11.3)]))
        self.assertFalse(machine_stood_still(RUN, [Stall(at, at + 0.2) for at in range(10, 20)]))

    def test_only_the_part_of_a_stall_within_the_run_counts(self) -> None:
        self.assertTrue(machine_stood_still(RUN, [Stall(5, 10.3)]))
        self.assertFalse(machine_stood_still(RUN, [Stall(5, 10.1), Stall(19.9, 25), Stall(30, 35)]))

    def test_a_row_fails_when_its_failure_repeats(self) -> None:
        cases: list[list[EventVerdict]] = [["ok"], ["slow"], ["FAIL", "ok"], ["FAIL", "slow"], ["FAIL", "FAIL"]]
        for runs in cases:
            self.assertEqual(confirmed(iter(runs).__next__), runs[-1])
