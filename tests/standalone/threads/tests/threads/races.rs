//! The injected races: mistakes that do no harm while tasks take turns at their `await`s, as in the simulator.
//!
//! `build.rs` puts their code into its copy of the product's files. The product itself has none of it.

/// Code that is put into a file of the product.
#[allow(dead_code, reason = "the build script reads all fields, the tests only the name")]
pub(crate) struct Race {
    pub(crate) name: &'static str,
    pub(crate) file: &'static str,
    /// The text before which the code is put. The file must have it once.
    pub(crate) before: &'static str,
    /// `INJECTED` stands for whether the running test asks for this race.
    pub(crate) code: &'static str,
}

#[allow(dead_code, reason = "only the build script reads it")]
pub(crate) const ALL: [Race; 20] = [
    REGISTERED_LATE,
    LATE_CALLS_NOT_ENDED,
    CALLS_ENDED_FIRST,
    LISTENS_LATE,
    COUNTED_LATE,
    WAKE_UP_NOT_KEPT,
    SETTLED_ASKED_LATE,
    CHANGE_MARKED_LATE,
    WRITER_SLEEPS_LATE,
    GAP_TAKEN_LATE,
    STANDBY_SLEEPS_LATE,
    TAKES_OVER_LATE,
    SECOND_CALL_ACCEPTED,
    PLAN_ENDED_LATE,
    BUSY_WRITER_NOT_WOKEN,
    REFUSED_PLAN_KEPT,
    EXECUTED_LATE,
    JOINS_RUNNING_SYNC,
    FAILURE_NOT_SHARED,
    CLOSED_EARLY,
];

pub(crate) const REGISTERED_LATE: Race = Race {
    name: "a call registers only when it begins to wait",
    file: "pending_calls.rs",
    before: "std::future::poll_fn(|cx| self.poll_ended(cx)).await;",
    code: "if INJECTED {
        let (sender, answer) = oneshot::channel();
        self.calls.calls().insert(self.attempt, sender);
        self.answer = AwaitedAnswer::Pending(answer);
    }",
};

pub(crate) const LATE_CALLS_NOT_ENDED: Race = Race {
    name: "the calls of an entry are taken to be registered before its term ends",
    file: "batcher.rs",
    before: "if in_flight.is_over() {",
    code: "if INJECTED {} else",
};

pub(crate) const CALLS_ENDED_FIRST: Race = Race {
    name: "the calls are ended before the term is",
    file: "leadership.rs",
    before: "self.term.end(phase);",
    code: "if INJECTED { self.machine.pending_calls.end_all(); return self.term.end(phase); }",
};

pub(crate) const LISTENS_LATE: Race = Race {
    name: "a holder listens after it has let go of the table",
    file: "replica.rs",
    before: "// Registered while the table is locked",
    code: "if INJECTED {
        machine.holders.listen(machine.view(|state| state.table.proven(resource, proof))?, to);
        return Ok(());
    }",
};

pub(crate) const COUNTED_LATE: Race = Race {
    name: "an entry is counted after the phase was read",
    file: "term.rs",
    before: "self.in_flight.send_modify(|entries| *entries += 1);",
    code: "if INJECTED && self.phase() == LeaderPhase::Serving {
        let stamped = *self.state.borrow();
        self.in_flight.send_modify(|entries| *entries += 1);
        return Some((InFlight { term: Arc::clone(self), stamped }, self.now()?));
    }",
};

pub(crate) const WAKE_UP_NOT_KEPT: Race = Race {
    name: "a command wakes the batcher only if that waits already",
    file: "fair_queue.rs",
    before: "waiting.add(source, item);",
    code: "if INJECTED { waiting.add(source, item); drop(waiting); self.more.notify_waiters(); return Ok(()); }",
};

pub(crate) const SETTLED_ASKED_LATE: Race = Race {
    name: "the batcher looks at the state before it asks whether changes are in flight",
    file: "batcher.rs",
    before: "// Asked first, so that the state has all earlier changes",
    code: "if INJECTED && let Some(answers) = UnchangedAnswers::of(&proposals, &self.machine, &self.leadership.term) {
        crate::scheduled::switch();
        if Arc::strong_count(&self.changing) == 1 && !answers.is_time_due() {
            self.read(proposals, answers, permit);
            continue;
        }
    }",
};

pub(crate) const CHANGE_MARKED_LATE: Race = Race {
    name: "a watch marks the newest revision as seen after it has looked at the ring",
    file: "events.rs",
    before: "match next {",
    code: "if INJECTED { self.newest.mark_unchanged(); }",
};

pub(crate) const WRITER_SLEEPS_LATE: Race = Race {
    name: "the writer lets go of the empty queue before it sleeps",
    file: "queue.rs",
    before: "waiting = self.changed.wait_timeout(waiting, within)",
    code: "if INJECTED { drop(waiting); waiting = self.waiting(); }",
};

pub(crate) const GAP_TAKEN_LATE: Race = Race {
    name: "the writer lets go of the empty queue before it takes the gap",
    file: "queue.rs",
    before: "let missing = std::mem::take(&mut waiting.missing);\n        match",
    code: "if INJECTED { drop(waiting); waiting = self.waiting(); }",
};

pub(crate) const STANDBY_SLEEPS_LATE: Race = Race {
    name: "the standby lets go of the state before it sleeps",
    file: "task_thread.rs",
    before: "state.is_standby_asleep = true;",
    code: "if INJECTED { drop(state); state = self.state(); }",
};

pub(crate) const TAKES_OVER_LATE: Race = Race {
    name: "the standby lets go of the state before it takes the tasks",
    file: "task_thread.rs",
    before: "state.call = CallState::Overdue;",
    code: "if INJECTED { drop(state); state = self.state(); }",
};

pub(crate) const SECOND_CALL_ACCEPTED: Race = Race {
    name: "a call is accepted while an overdue one goes on",
    file: "task_thread.rs",
    before: "if is_free {",
    code: "let is_free = is_free || (INJECTED && matches!(state.call, CallState::Overdue));",
};

pub(crate) const PLAN_ENDED_LATE: Race = Race {
    name: "the replication thread counts as about to write until it has written",
    file: "thread.rs",
    before: "shared.is_planned.swap(false, Ordering::SeqCst);\n            if !shared",
    code: "if INJECTED {
        shared.drain(&mut shared.writing.lock().unwrap());
        return shared.is_planned.store(false, Ordering::SeqCst);
    }",
};

pub(crate) const BUSY_WRITER_NOT_WOKEN: Race = Race {
    name: "a writer that has the lock is taken to see every command",
    file: "thread.rs",
    before: "writer.unpark();",
    code: "if INJECTED { return; }",
};

pub(crate) const REFUSED_PLAN_KEPT: Race = Race {
    name: "a plan stays although the replication thread has refused it",
    file: "thread.rs",
    before: "if !is_planned {",
    code: "if INJECTED {} else",
};

pub(crate) const EXECUTED_LATE: Race = Race {
    name: "the replication thread lets go of the writer between taking a command and executing it",
    file: "thread.rs",
    before: "if !shared.writing.try_lock()",
    code: "if INJECTED {
        let taken = shared.writing.lock().unwrap().as_mut().and_then(|writer| writer.commands.try_recv().ok());
        if let (Some(command), Some(writer)) = (taken, shared.writing.lock().unwrap().as_mut()) {
            at_once(writer.goes_on_after(command));
        }
    }",
};

pub(crate) const JOINS_RUNNING_SYNC: Race = Race {
    name: "a write that arrives during a sync is acknowledged with it",
    file: "writer.rs",
    before: "waiters.drain(..).for_each(",
    code: "if INJECTED && next.is_none() {
        next = self.commands.try_recv().ok();
        if let Some(WriterCommand::Write(_, _, waiter)) = &mut next { waiters.extend(waiter.take()); }
    }",
};

pub(crate) const FAILURE_NOT_SHARED: Race = Race {
    name: "a failure stops only the thread that has met it",
    file: "thread.rs",
    before: "*writing = None;\n                    }\n                    // One stall",
    code: "if INJECTED && shuttle::thread::current().name() != Some(\"log-writer\") { return false; }",
};

pub(crate) const CLOSED_EARLY: Race = Race {
    name: "closing leaves the last commands to the replication thread",
    file: "thread.rs",
    before: "drop(self.end.take()",
    code: "if INJECTED && self.shared.is_planned.load(Ordering::SeqCst) { return; }",
};
