//! Carries out the harness's commands with one client, using only the library's public interface and the clock.

use crate::candidate::Candidate;
use crate::command::DriverCommand;
use crate::observer::DriverObserver;
use crate::words;
use anyhow::Context;
use kunci_client::unstable::MovableClock;
use kunci_client::{
    Client, ClientBuilder, Error, ErrorKind, HeldLock, LockRequest, NextHolder, RunOnce, State, States,
};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::Duration;
use tokio::task::{JoinHandle, JoinSet, spawn_local};
use tokio::time::{sleep, timeout};

/// The result of a background task that the command `begin`, `works` or `campaigns` started.
enum TaskEnd {
    Held(HeldLock),
    Word(&'static str),
    /// How the run of a calendar's job has ended, and its scheduled time.
    Scheduled(&'static str, String),
    /// The body of `works` never began.
    NotEntered(Error),
}

pub(crate) struct DriverLocks {
    client: Client,
    clock: MovableClock,
    observer: DriverObserver,
    held: BTreeMap<String, HeldLock>,
    /// The states of transferred locks. A transfer consumes the `HeldLock`, so later commands read its state here.
    transferred: BTreeMap<String, States>,
    tasks: BTreeMap<String, JoinHandle<Result<TaskEnd, Error>>>,
    candidates: BTreeMap<String, Candidate>,
}

impl DriverLocks {
    pub(crate) async fn connect(command: &DriverCommand) -> anyhow::Result<Self> {
        let (clock, observer) = (MovableClock::default(), DriverObserver::default());
        let mut builder = Client::builder()
            .owner(command.text("owner")?)
            .clock(clock.clone())
            .hooks(observer.hooks.clone());
        if let Some(file) = command.optional("ca") {
            builder = builder.ca(file);
        }
        if let Some(file) = command.optional("cert") {
            builder = builder.certificate(file, command.text("cert_key")?);
        }
        if let Some(file) = command.optional("token_file") {
            builder = builder.access_token_file(file);
        }
        builder = command.set_flag("best_effort", builder, ClientBuilder::best_effort)?;
        builder = command.set_flag("sessions", builder, ClientBuilder::sessions)?;
        builder = command.set_flag("discover", builder, ClientBuilder::discover)?;
        builder = command.set_time("retry_timeout", builder, ClientBuilder::retry_timeout)?;
        let client = match command.optional("endpoints") {
            Some(endpoints) => builder.connect(endpoints.split(',')).await?,
            None => builder.connect_from_env().await?,
        };
        let (held, transferred, tasks, candidates) = Default::default();
        Ok(Self { client, clock, observer, held, transferred, tasks, candidates })
    }

    pub(crate) async fn answer(&mut self, command: &DriverCommand) -> anyhow::Result<String> {
        let first_of_all = command.optional("keys").and_then(|keys| keys.split(',').next());
        let key = command.optional("key").or(first_of_all).unwrap_or_default();
        let word = match command.verb.as_str() {
            "acquire" | "all" => self.keep(key, self.request(command)?.acquire().await?),
            "try" => self.keep(key, self.request(command)?.try_acquire().await?),
            "resources" => {
                return Ok(self
                    .lock(key)?
                    .resources()
                    .iter()
                    .map(ToString::to_string)
                    .collect::<Vec<_>>()
                    .join(","));
            }
            "transfer" => return self.transfer(key, command).await,
            "adopt" => self.keep(key, self.adopt(key, command).await?),
            "begin" | "works" | "campaigns" => self.begin(key, command).map(|()| "begun")?,
            "ends" => match self.tasks.remove(key).context("nothing was begun")?.await?? {
                TaskEnd::Held(lock) => self.keep(key, lock),
                TaskEnd::Word(word) => word,
                TaskEnd::Scheduled(word, time) => return Ok(format!("{word} scheduled_at={time}")),
                TaskEnd::NotEntered(error) => {
                    return Ok(format!("not_entered kind={}", words::error(&error)));
                }
            },
            "abandon" => self.cancel(key).await.map(|()| "abandoned")?,
            "resigns" => self.cancel(key).await.map(|()| "resigned")?,
            "release" if command.optional("close").is_some() => {
                self.take(key)?.release_and_stay_closed(command.time("close")?).await.map(|()| "released")?
            }
            "release" => self.take(key)?.release().await.map(|()| "released")?,
            "drop" => self.take(key).map(|_| "dropped")?,
            "forgets" => self.take(key).map(std::mem::forget).map(|()| "forgotten")?,
            "state" => words::state(match self.transferred.get_mut(key) {
                Some(states) => states.next().await.unwrap_or(State::Lost),
                None => self.lock(key)?.state(),
            }),
            "queue" => return Ok(self.lock(key)?.queue_length().to_string()),
            "grant_token" => return Ok(self.lock(key)?.grant_token().to_string()),
            "token" => return Ok(self.lock(key)?.token().to_string()),
            "final" if self.lock(key)?.is_final() => "final",
            "final" => "renewable",
            "loses" => {
                timeout(command.time("time")?, self.lock(key)?.lost()).await.map_or("held", words::loss)
            }
            "leaps" => {
                self.clock.advance(command.time("time")?);
                "leapt"
            }
            "crowd" => return self.crowd(command).await,
            "role" => self.candidate(key)?.role(),
            "check" => self.candidate(key)?.check().await?,
            "concludes" => self.candidate(key)?.conclude().map(|()| "concluding")?,
            "leader" => {
                let leader = self.client.election(key).leader().await?;
                return Ok(leader.map_or("nobody".to_owned(), |leader| leader.owner));
            }
            "closes" => {
                self.client.close().await;
                "closed"
            }
            _ => return self.observer.answer(&self.client, command).await,
        };
        Ok(word.to_owned())
    }

    fn request(&self, command: &DriverCommand) -> anyhow::Result<LockRequest> {
        let mut request = match (command.optional("keys"), command.optional("pool")) {
            (Some(keys), _) => self.client.locks(keys.split(',')),
            (None, Some(pool)) => self.client.locks(pool.split(',')).any(command.text("any")?.parse()?),
            (None, None) => self.client.lock(command.text("key")?),
        };
        if command.optional("mode") == Some("shared") {
            request = request.shared();
        }
        if let Some(permits) = command.optional("permits") {
            let (count, total) = permits.split_once('/').context("expected permits such as 2/10")?;
            request = request.permits(count.parse()?, total.parse()?);
        }
        if let Some(metadata) = command.optional("metadata") {
            request = request.metadata(metadata);
        }
        if let Some(id) = command.optional("id") {
            request = request.request_id(id);
        }
        let request = command.set_time("ttl", request, LockRequest::ttl)?;
        command.set_time("wait", request, LockRequest::wait)
    }

    async fn transfer(&mut self, key: &str, command: &DriverCommand) -> anyhow::Result<String> {
        let to = command.set_time("ttl", NextHolder::new(command.text("to")?), NextHolder::ttl)?;
        let lock = self.take(key)?;
        self.transferred.insert(key.to_owned(), lock.states());
        let sent = serde_json::to_value(lock.transfer(to).await?)?;
        let lease = sent["leaseId"].as_str().context("the lease id is no text")?;
        let (grant_token, token, ttl) = (&sent["grantToken"], &sent["token"], &sent["ttlMs"]);
        Ok(format!("transferred lease={lease} grant_token={grant_token} token={token} ttl={ttl}"))
    }

    async fn adopt(&self, key: &str, command: &DriverCommand) -> anyhow::Result<HeldLock> {
        let number = |name| anyhow::Ok(command.text(name)?.parse::<u64>()?);
        let sent = json!({
            "resources": [key],
            "leaseId": command.text("lease")?,
            "grantToken": number("grant_token")?,
            "token": number("token")?,
            "ttlMs": number("ttl")?,
        });
        Ok(self.client.adopt(serde_json::from_value(sent)?).await?)
    }

    fn keep(&mut self, key: &str, lock: HeldLock) -> &'static str {
        self.transferred.remove(key);
        self.held.insert(key.to_owned(), lock);
        "held"
    }

    fn take(&mut self, key: &str) -> anyhow::Result<HeldLock> {
        self.held.remove(key).context("no such lock")
    }

    fn lock(&self, key: &str) -> anyhow::Result<&HeldLock> {
        self.held.get(key).context("no such lock")
    }

    fn candidate(&self, key: &str) -> anyhow::Result<&Candidate> {
        self.candidates.get(key).context("no such election")
    }

    fn begin(&mut self, key: &str, command: &DriverCommand) -> anyhow::Result<()> {
        let request = self.request(command)?;
        let task = match command.verb.as_str() {
            "begin" => spawn_local(async { request.acquire().await.map(TaskEnd::Held) }),
            "works" => {
                let leap = command.optional("leaps").map(|_| command.time("leaps")).transpose()?;
                let fails = command.optional("fails").is_some();
                let body = TaskBody { time: command.time("time")?, leap, fails, clock: self.clock.clone() };
                let job = job(request.clone(), command)?;
                spawn_local(work(request, job, body))
            }
            _ => {
                let election = self.client.election(key).ttl(command.time("ttl")?);
                let (candidate, run) = Candidate::new(election, command);
                self.candidates.insert(key.to_owned(), candidate);
                spawn_local(async { run.await.map(TaskEnd::Word) })
            }
        };
        self.tasks.insert(key.to_owned(), task);
        Ok(())
    }

    async fn cancel(&mut self, key: &str) -> anyhow::Result<()> {
        let task = self.tasks.remove(key).context("nothing was begun")?;
        task.abort();
        drop(task.await);
        Ok(())
    }

    async fn crowd(&self, command: &DriverCommand) -> anyhow::Result<String> {
        let (note, notes) = mpsc::channel();
        let mut tasks = JoinSet::new();
        for _ in 0..command.text("count")?.parse::<usize>()? {
            let (request, note) = (self.request(command)?, note.clone());
            tasks.spawn(async move {
                let lock = request.acquire().await?;
                note.send(lock.token().to_string())?;
                sleep(Duration::from_millis(2)).await;
                note.send(lock.token().to_string())?;
                anyhow::Ok(lock.release().await?)
            });
        }
        tasks.join_all().await.into_iter().collect::<anyhow::Result<()>>()?;
        Ok(notes.try_iter().collect::<Vec<_>>().join(","))
    }
}

/// The job of the command `works`, if it names one. No call of this library takes two schedules.
fn job(request: LockRequest, command: &DriverCommand) -> anyhow::Result<Option<RunOnce>> {
    let mut job = match (command.optional("cron"), command.optional("every"), command.optional("once")) {
        (None, None, None) => return Ok(None),
        (Some(expression), ..) => request.cron(expression),
        (_, Some(_), _) => request.every(command.time("every")?),
        (.., Some(_)) => request.once(command.time("once")?),
    };
    if let Some(zone) = command.optional("tz") {
        job = job.tz(zone);
    }
    if command.optional("again").is_some() {
        job = job.again();
    }
    job = command.set_time("retry_after", job, RunOnce::retry_after)?;
    if let Some(attempts) = command.optional("attempts") {
        job = job.attempts(attempts.parse()?);
    }
    Ok(Some(if command.optional("fail_if_busy").is_some() { job.fail_if_busy() } else { job }))
}

/// The body of the command `works`.
struct TaskBody {
    time: Duration,
    leap: Option<Duration>,
    fails: bool,
    clock: MovableClock,
}

/// The error of that body. Its type is the cause of a failed run.
enum OwnError {
    Body,
    Library(Error),
}

impl From<Error> for OwnError {
    fn from(error: Error) -> Self {
        Self::Library(error)
    }
}

/// Runs the body under the lock of `request`, or as the job if there is one.
async fn work(request: LockRequest, job: Option<RunOnce>, body: TaskBody) -> Result<TaskEnd, Error> {
    let (mut was_entered, mut scheduled_at) = (false, None);
    let run = async |lock: &HeldLock| {
        (was_entered, scheduled_at) = (true, lock.scheduled_at().map(str::to_owned));
        sleep(body.time).await;
        if let Some(time) = body.leap {
            body.clock.advance(time);
        }
        if body.fails { Err(OwnError::Body) } else { Ok("finished") }
    };
    let ended = match job {
        Some(job) => job.run(run).await.map(|word| word.unwrap_or("skipped")),
        None => request.with(run).await.unwrap_or_else(|error| Err(error.into())),
    };
    let word = match ended {
        Ok(word) => word,
        Err(OwnError::Body) => "own_error",
        Err(OwnError::Library(error)) => match error.kind() {
            _ if !was_entered => return Ok(TaskEnd::NotEntered(error)),
            ErrorKind::Lost(_) => "stopped",
            ErrorKind::Unrecorded => "unrecorded",
            _ => return Err(error),
        },
    };
    Ok(scheduled_at.map_or(TaskEnd::Word(word), |time| TaskEnd::Scheduled(word, time)))
}
