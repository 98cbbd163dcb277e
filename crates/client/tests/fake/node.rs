//! One connection as a node serves it.

use super::table::{Reply, Table};
use super::{Fake, NodeCondition, ReceivedRequest, RequestFault};
use kunci_api::wire::native::{
    Answer, At, CellFields, Ended, Hello, Line, Op, Outcome, OwningCell, Request, Secret, ServerLine,
    Subject, Welcome,
};
use kunci_api::wire::{Code, Problem, REASON_MOVING, REASON_WRONG_CELL};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream, split};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

/// Serves until the connection is cut or closed.
pub(super) async fn serve(fake: Fake, node: String, stream: DuplexStream) {
    let (reader, mut writer) = split(stream);
    let mut lines = BufReader::new(reader).lines();
    let (answers, mut to_write) = mpsc::unbounded_channel::<Answer>();
    let (late, mut delayed) = mpsc::unbounded_channel::<Vec<u8>>();
    let mut announcements = fake.fixture().announcements.subscribe();
    loop {
        tokio::select! {
            Ok((by, leader)) = announcements.recv() => if by == node {
                let members: Vec<_> = fake.fixture().weather.keys().cloned().collect();
                let mut bytes = Vec::new();
                leader.write(&members, At { index: 1, place: 0 }, &mut bytes);
                if writer.write_all(&bytes).await.is_err() { return }
            },
            line = lines.next_line() => {
                let Ok(Some(line)) = line else { return };
                let line = Line::parse(line.as_bytes()).unwrap();
                if !request(&fake, &node, line, &answers) { return }
            }
            Some(answer) = to_write.recv() => {
                if is_silent(&fake, &node) { continue }
                let mut bytes = Vec::new();
                with_cell_fields(&fake, answer.clone()).write(&mut bytes);
                let members = fake.fixture().members.clone();
                if matches!(answer.outcome, Outcome::Welcome(_)) && !members.is_empty() {
                    ServerLine::Members(members, answer.at).write(&mut bytes);
                }
                let delay = fake.fixture().delay;
                if !delay.is_zero() {
                    let late = late.clone();
                    tokio::spawn(async move {
                        sleep(delay).await;
                        let _ = late.send(bytes);
                    });
                    continue;
                }
                if writer.write_all(&bytes).await.is_err() { return }
            }
            Some(bytes) = delayed.recv() => if writer.write_all(&bytes).await.is_err() { return },
        }
    }
}

fn with_cell_fields(fake: &Fake, answer: Answer) -> ServerLine {
    let fields = match (&answer.outcome, &answer.subject) {
        (Outcome::Welcome(_), _) => fake.fixture().federation.clone().map(CellFields::Federation),
        (Outcome::Refused(problem), Some(subject)) if problem.code == Code::OtherCluster => {
            other_owner(fake, subject).map(|owner| CellFields::Owner(Box::new(owner)))
        }
        _ => None,
    };
    match fields {
        Some(fields) => ServerLine::OfCell(answer, fields),
        None => ServerLine::Lock(answer, None),
    }
}

fn other_owner(fake: &Fake, subject: &Subject) -> Option<OwningCell> {
    let fixture = fake.fixture();
    let namespace = subject.key.as_ref()?.as_str().split('/').next()?;
    fixture.owners.get(namespace).filter(|owner| owner.cluster != fixture.cluster).cloned()
}

/// The error for a resource that another cell owns, or that is moving.
fn refusal_of_cell(fake: &Fake, subject: &Subject) -> Option<Problem> {
    let problem = |code, reason: &str, detail| Problem {
        reason: Some(reason.to_owned()),
        ..Problem::new(code, detail)
    };
    if other_owner(fake, subject).is_some() {
        return Some(problem(Code::OtherCluster, REASON_WRONG_CELL, "another cell owns it"));
    }
    (subject.op == Op::Acquire && fake.fixture().is_draining).then(|| Problem {
        retry_after_ms: Some(250),
        ..problem(Code::NotReady, REASON_MOVING, "it is moving")
    })
}

fn is_silent(fake: &Fake, node: &str) -> bool {
    matches!(fake.fixture().weather.get(node), Some(NodeCondition::Mute | NodeCondition::Blackhole))
}

/// Handles one request line. Returns whether the connection stays open.
fn request(fake: &Fake, node: &str, line: Line, answers: &mpsc::UnboundedSender<Answer>) -> bool {
    let Line { request, tag } = line;
    let subject = request.subject();
    let reply = Reply { answers: answers.clone(), subject: subject.clone(), tag };
    let (weather, fate) = {
        let mut fixture = fake.fixture();
        let weather = fixture.weather.get(node).cloned().unwrap_or(NodeCondition::Refused);
        let vanishes = match &request {
            Request::Renew { key, .. } => {
                fixture.renewals_vanish && fixture.table.holder(key.as_str()).as_deref() == Some("me")
            }
            _ => false,
        };
        if vanishes || matches!(weather, NodeCondition::Mute | NodeCondition::Blackhole) {
            return true;
        }
        if !matches!(request, Request::Hello(_) | Request::Ping) {
            fixture.seen.push(ReceivedRequest {
                when: Instant::now(),
                node: node.to_owned(),
                request: request.clone(),
            });
        }
        let fate = match fixture.fates.front() {
            Some((op, fate)) if *op == subject.op && weather == NodeCondition::Fine => Some(*fate),
            _ => None,
        };
        if fate.is_some() {
            fixture.fates.pop_front();
        }
        (weather, fate)
    };
    match (&request, weather) {
        (_, NodeCondition::Rejects(code)) => {
            reply.send(refused(code));
            return true;
        }
        (Request::Hello(hello), _) => {
            reply.send(welcome(fake, hello));
            return true;
        }
        (Request::Ping, _) => {
            reply.send(Outcome::Pong);
            return true;
        }
        (_, NodeCondition::Follows(leader)) => {
            reply.send(Outcome::Moved { leader: leader.to_owned(), request_id: None });
            return true;
        }
        (_, NodeCondition::Refuses(code)) => {
            reply.send(refused(code));
            return true;
        }
        (_, NodeCondition::Hesitates(code, by)) => {
            tokio::spawn(async move {
                sleep(by).await;
                reply.send(refused(code));
            });
            return true;
        }
        _ => {}
    }
    apply(fake, request, reply, fate)
}

fn welcome(fake: &Fake, hello: &Hello) -> Outcome {
    let fixture = fake.fixture();
    if fixture.access_token.is_some_and(|token| hello.token != Some(Secret::new(token))) {
        return refused("unauthenticated");
    }
    Outcome::Welcome(Welcome {
        version: hello.version,
        cluster: Some(fixture.cluster.clone()),
        leader: None,
        caller: None,
        agreement: fixture.replication_mode.clone(),
    })
}

/// Applies a request, subject to its injected fault. Returns whether the connection stays open.
fn apply(fake: &Fake, request: Request, mut reply: Reply, fate: Option<RequestFault>) -> bool {
    if let Some(problem) = refusal_of_cell(fake, &reply.subject) {
        reply.send(problem.into());
        return true;
    }
    match fate {
        None => Table::handle(&fake.0, request, reply),
        Some(RequestFault::Cut) => return false,
        Some(RequestFault::Refused(code)) => reply.send(refused(code)),
        Some(RequestFault::AnswerLost) => {
            Table::handle(&fake.0, request, Reply::to_nobody());
            return false;
        }
        Some(RequestFault::AnswerSwallowed) => Table::handle(&fake.0, request, Reply::to_nobody()),
        Some(RequestFault::ForcedAtOnce) => {
            let (held_back, mut responses) = mpsc::unbounded_channel();
            let answers = std::mem::replace(&mut reply.answers, held_back);
            let key = request.subject().key.unwrap().to_string();
            Table::handle(&fake.0, request, reply);
            let answer = responses.try_recv().unwrap();
            let Outcome::Granted(grant) = &answer.outcome else { panic!("{key} wasn't free") };
            fake.end(&key, "forced");
            let outcome =
                Outcome::Ended(Ended { key, token: grant.fencing_token, reason: "forced".to_owned() });
            answers.send(Answer { subject: None, outcome, at: answer.at, tag: None }).unwrap();
            answers.send(answer).unwrap();
        }
        Some(RequestFault::Slow(by)) => {
            let (late, mut responses) = mpsc::unbounded_channel();
            let in_time = std::mem::replace(&mut reply.answers, late);
            tokio::spawn(async move {
                while let Some(answer) = responses.recv().await {
                    sleep(by).await;
                    let _ = in_time.send(answer);
                }
            });
            Table::handle(&fake.0, request, reply);
        }
    }
    true
}

/// An error response by its code, as a server would write it.
/// Further fields may follow the code.
pub(super) fn refused(fields: &str) -> Outcome {
    let code = fields.split(' ').next().unwrap();
    let line = format!("E ? code={fields} applied=no detail={code}%20says%20the%20fake at=1.0");
    let Outcome::Refused(problem) = Answer::parse(line.as_bytes()).unwrap().outcome else { panic!("{line}") };
    let applied = Code::read(code).map_or(problem.applied, Code::applied);
    Problem { applied, ..*problem }.into()
}

impl Reply {
    pub(super) fn send(&self, outcome: Outcome) {
        let at = At { index: 1, place: 0 };
        let subject = Some(self.subject.clone());
        // A client whose connection has ended gets no answer.
        let _ = self.answers.send(Answer { subject, outcome, at, tag: self.tag });
    }
}
