//! Serves one Redis connection. Commands take effect and are answered in the order in which they arrive.
//!
//! A job is one atomic step on keys. To decide a job is to run it and commit its writes.

mod channels;
mod discovery;
mod greeting;
mod listing;
mod moves;
mod multi;
mod pace;
mod pushes;
mod scripting;
mod server;
mod tracking;
mod waiting;
mod wire;

use crate::ProtocolClient;
use crate::redis::RedisServer;
use crate::redis::answer::RedisAnswer;
use crate::redis::command::{Effect, KeyCommand};
use crate::redis::decide::{Decided, KeyUser, OutcomeLost};
use crate::redis::fault::{CommandFault, CommandResult, shown};
use crate::redis::frame::bytes_of;
use crate::redis::job::KeyJob;
use crate::redis::limits::{
    ADMITTED_WITHIN, BATCH_MAX, COMMAND, STRANGERS_COMMAND, TURNED_AWAY_WITHIN, WATCHED_MAX,
};
use crate::redis::names::RedisDatabase;
use crate::redis::script::{OwnScripts, ScriptAccess};
use bytes::Bytes;
use channels::{Subscriptions, TopicKind};
use discovery::{Discovery, UsedAs};
use futures::future::OptionFuture;
use kunci_api::wire::Problem;
use kunci_process::stall::InputWatch;
use kunci_process::{BoxedStream, MemoryUse, NoMemory, Reservation, fair};
use multi::MultiState;
use pushes::Pushes;
use std::convert::Infallible;
use std::pin::pin;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracking::Tracking;
use wire::RespWire;

/// What a key of `WATCH` takes beside its name.
const WATCHED_KEY_BYTES: usize = 1 << 10;
/// The keys of `WATCH` that are part of what a connection costs.
const WATCHED_BYTES_ALLOWED: usize = 4 << 10;
/// What the most keys of `WATCH` take. A key that is watched again takes no more.
const WATCHED_BYTES_MAX: usize = WATCHED_MAX * 2 * WATCHED_KEY_BYTES;

/// Why a connection ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Hangup {
    /// The client has closed it, or asked for that.
    ClientLeft,
    /// The client sent something that isn't a command, or is too large.
    Unreadable,
    /// It didn't authenticate in time, stopped within a command, or didn't read its answers.
    TooSlow,
    /// The client didn't authenticate.
    Stranger,
    /// A request may have taken effect, which no Redis response can say. See [`OutcomeLost`].
    OutcomeUnknown,
    /// A subscriber would miss messages.
    WatchEnded,
    NodeStops,
    /// The client should look for another node.
    NoQuorum,
    /// Its writes would be refused as late.
    Stale,
}

impl From<OutcomeLost> for Hangup {
    fn from(_: OutcomeLost) -> Self {
        Self::OutcomeUnknown
    }
}

/// Why a command about the connection has no normal answer: an error reply, or the end of the connection.
enum Unanswered {
    Fault(CommandFault),
    Hangup(Hangup),
}

type Served<T = RedisAnswer> = Result<T, Unanswered>;

impl From<CommandFault> for Unanswered {
    fn from(fault: CommandFault) -> Self {
        Self::Fault(fault)
    }
}

impl From<NoMemory> for CommandFault {
    fn from(why: NoMemory) -> Self {
        Self::Refused(format!("OOM kunci: {why}"))
    }
}

impl From<Hangup> for Unanswered {
    fn from(hangup: Hangup) -> Self {
        Self::Hangup(hangup)
    }
}

impl From<Box<Problem>> for Unanswered {
    fn from(problem: Box<Problem>) -> Self {
        CommandFault::of(&problem).map_or(Self::Hangup(Hangup::OutcomeUnknown), Self::Fault)
    }
}

/// The state of one connection.
pub(crate) struct RedisConnection {
    client: ProtocolClient,
    stop: CancellationToken,
    id: u64,
    wire: RespWire,
    user: KeyUser,
    /// What `CLIENT SETNAME` gave.
    name: Option<Bytes>,
    /// Until when the client may authenticate; `None` once it has, or needn't.
    stranger_until: Option<Instant>,
    wrong_tokens: u32,
    scripts: OwnScripts,
    /// The commands that have arrived and aren't decided yet, in order.
    jobs: Vec<KeyJob>,
    multi: MultiState,
    /// The size of the keys of `WATCH`, and their memory.
    watched: (usize, Reservation),
    subscriptions: Subscriptions,
    tracking: Option<Tracking>,
    pushes: Pushes,
    discovery: Discovery,
    /// Whether the node has had no quorum since the connection began, or since it was kept for a sentinel's client.
    is_unserved: bool,
    /// The closed name that the last command has found.
    closed_out_of: Option<kunci_types::ResourceName>,
}

impl RedisConnection {
    pub(crate) fn new(
        server: RedisServer,
        stream: BoxedStream,
        client: ProtocolClient,
        stop: CancellationToken,
    ) -> Self {
        let (keys, owner) = (server.node.keys_for(&client, None), greeting::owner(&client, None));
        Self {
            id: server.next_connection_id(),
            wire: RespWire::new(stream, &client.memory),
            name: None,
            stranger_until: Some(kunci_process::now() + ADMITTED_WITHIN),
            wrong_tokens: 0,
            scripts: OwnScripts::new(server.scripts.clone(), &client.memory),
            jobs: Vec::new(),
            multi: MultiState::default(),
            watched: (0, client.memory.reservation(MemoryUse::Wait, WATCHED_BYTES_ALLOWED)),
            subscriptions: Subscriptions::default(),
            tracking: None,
            pushes: Pushes::default(),
            discovery: Discovery::default(),
            is_unserved: server.sentinel.is_cut_off(),
            closed_out_of: None,
            user: KeyUser {
                server,
                keys,
                owner,
                database: RedisDatabase::default(),
                successes: 0.into(),
                was_late: false.into(),
            },
            client,
            stop,
        }
    }

    pub(crate) async fn serve(mut self) {
        let Err(hangup) = self.serve_commands().await;
        tracing::debug!(connection = self.id, reason = ?hangup, "a Redis connection ends");
        if hangup != Hangup::TooSlow {
            self.wire.close().await;
        }
    }

    async fn serve_commands(&mut self) -> Result<Infallible, Hangup> {
        // These are registered once, since that takes locks which all connections share.
        let mut stopped = pin!(self.stop.clone().cancelled_owned());
        let mut timer = pin!(kunci_process::sleep(ADMITTED_WITHIN));
        let mut cut_off = pin!(self.user.server.sentinel.loses_quorum());
        // A stale connection is closed so that its client's next write doesn't fail. But what TCP has yet to deliver must get its
        // error first: ioredis and Lettuce repeat unanswered commands on their next connection, even a `DEL` that was given up.
        let input = self.client.input.clone();
        let mut stale = pin!(OptionFuture::from(input.as_ref().map(InputWatch::stale_and_silent)));
        if self.is_unserved {
            Box::pin(self.greet_without_quorum()).await?;
        }
        loop {
            self.turn().await?;
            if self.is_unserved && !self.only_asks_sentinel() {
                return Err(Hangup::NoQuorum);
            }
            if self.discovery.lacks_watch && self.stranger_until.is_none() {
                return Err(Hangup::WatchEnded);
            }
            let deadline = self.input_due();
            if let Some(deadline) = deadline {
                timer.as_mut().reset(deadline);
            }
            tokio::select! {
                biased;
                () = &mut stopped => return Err(Hangup::NodeStops),
                () = &mut cut_off => {
                    if !self.only_asks_sentinel() {
                        return Err(Hangup::NoQuorum);
                    }
                    self.is_unserved = true;
                    cut_off.set(self.user.server.sentinel.loses_quorum());
                }
                () = &mut timer, if deadline.is_some() => return Err(Hangup::TooSlow),
                read = self.wire.read() => read?,
                push = self.pushes.next() => self.deliver(push)?,
                // These come last, so that every command that has arrived is answered.
                () = std::future::ready(()), if *self.user.was_late.get_mut() => return Err(Hangup::Stale),
                Some(()) = &mut stale, if self.is_replaceable() => return Err(Hangup::Stale),
            }
        }
    }

    /// Whether its client loses nothing if it has to connect again. A subscriber would miss messages, a holder that tracks its key
    /// would give its lock up, and Predis would give its sentinel up.
    fn is_replaceable(&self) -> bool {
        self.subscriptions.is_empty() && self.tracking.is_none() && self.discovery.used_as != UsedAs::Sentinel
    }

    /// Answers the first commands, until they show what the client wants. Clients reconnect at once, so it pauses.
    async fn greet_without_quorum(&mut self) -> Result<(), Hangup> {
        let began = kunci_process::now();
        kunci_process::sleep(pace::PAUSE_MAX).await;
        while self.discovery.used_as == UsedAs::Nothing
            && let Some(left) = TURNED_AWAY_WITHIN.checked_sub(kunci_process::since(began))
            && let Ok(read) = kunci_process::timeout(left, self.wire.read()).await
        {
            read?;
            self.turn().await?;
        }
        Ok(())
    }

    /// Answers every command that has arrived.
    async fn turn(&mut self) -> Result<(), Hangup> {
        self.is_unserved = self.is_unserved && self.user.server.sentinel.is_cut_off();
        loop {
            fair::yield_if_due().await;
            let limits = if self.update_admission() { COMMAND } else { STRANGERS_COMMAND };
            self.forget_decided();
            match self.wire.next_command(limits, self.multi.is_open()) {
                Ok(Some(Ok(words))) => self.take(words).await?,
                Ok(Some(Err(why))) => self.refuse(why),
                Ok(None) => break,
                Err(bad) => {
                    self.decide_jobs().await?;
                    self.wire.answer(&RedisAnswer::Error(format!("ERR Protocol error: {bad}")));
                    return Err(Hangup::Unreadable);
                }
            }
            if self.jobs.len() >= BATCH_MAX {
                self.decide_jobs().await?;
            }
            self.wire.flush_if_much().await?;
        }
        self.decide_jobs().await?;
        self.forget_decided();
        self.deliver_ready_pushes()?;
        self.wire.flush().await
    }

    /// Gives back the memory of the commands so far, unless some are undecided.
    fn forget_decided(&mut self) {
        if self.jobs.is_empty() && !self.multi.is_open() {
            self.wire.forget_commands();
        }
    }

    /// Answers, in its order, a command that was dropped for lack of memory.
    fn refuse(&mut self, why: NoMemory) {
        if !self.multi.is_open() {
            self.jobs.push(KeyJob::Failed(why.into()));
        } else if let Err(fault) = self.multi.queue(Err(why.into()), 0) {
            self.wire.answer(&fault.into());
        }
    }

    /// Counts the keys of a `WATCH`, or gives their memory back with the command that ends it.
    fn count_watched(&mut self, name: &[u8], words: &[Bytes]) -> CommandResult<()> {
        let bytes = match (name, words, self.multi.is_open()) {
            (b"watch", _, false) => {
                WATCHED_BYTES_MAX.min(self.watched.0 + bytes_of(words) + WATCHED_KEY_BYTES * words.len())
            }
            (b"exec" | b"discard", [], true) | (b"unwatch" | b"reset", [], _) => 0,
            _ => return Ok(()),
        };
        self.watched.1.try_resize(bytes)?;
        self.watched.0 = bytes;
        Ok(())
    }

    /// An idle connection stays open, because its client may hold a lock and be unable to reconnect. TCP's keepalive finds dead ones.
    fn input_due(&mut self) -> Option<Instant> {
        let admitted_by = self.stranger_until.filter(|_| self.discovery.place.is_none());
        [admitted_by, self.wire.command_due()].into_iter().flatten().min()
    }

    /// Whether the client may send more than connection setup commands. The node checks each request on keys again.
    fn update_admission(&mut self) -> bool {
        self.stranger_until.take_if(|_| self.user.keys.is_admitted());
        self.stranger_until.is_none()
    }

    /// Refuses a command of a client that isn't admitted. The node records the denial, unless it has recorded a wrong token
    /// already: clients send their first commands right after `AUTH`.
    fn admit(&mut self) -> CommandResult<()> {
        if self.update_admission() {
            return Ok(());
        }
        let refusal = (self.wrong_tokens == 0).then(|| self.user.keys.cluster().err()).flatten();
        Err(refusal
            .and_then(|problem| CommandFault::of(&problem))
            .unwrap_or_else(CommandFault::unauthenticated))
    }

    /// Queues a command on keys. A command about the connection is carried out after those before it.
    async fn take(&mut self, mut words: Vec<Bytes>) -> Result<(), Hangup> {
        let mut name = Vec::from(words.remove(0));
        name.make_ascii_lowercase();
        self.discovery.used_as = self.discovery.used_as.max(UsedAs::of_command(&name));
        let bytes = words.iter().map(|word| size_of::<Bytes>() + word.len()).sum();
        let job = match self.check(&name, &words) {
            Ok(()) => self.job(&name, &mut words),
            Err(fault) => Some(Err(fault)),
        };
        let served = match job {
            Some(job) if !self.multi.is_open() => {
                self.jobs.push(job.unwrap_or_else(KeyJob::Failed));
                // `CLIENT CACHING` is only about the next command.
                let is_alone = self.tracking.as_ref().is_some_and(Tracking::has_exception);
                return if is_alone { self.decide_jobs().await } else { Ok(()) };
            }
            Some(job) => self.multi.queue(job, bytes).map(Some).map_err(Unanswered::Fault),
            None => {
                self.decide_jobs().await?;
                self.carry_out(&name, &words).await
            }
        };
        match served {
            Ok(None) => {}
            Ok(Some(answer)) => self.wire.answer(&answer),
            Err(Unanswered::Fault(fault)) => self.wire.answer(&fault.into()),
            Err(Unanswered::Hangup(hangup)) => return Err(hangup),
        }
        Ok(())
    }

    /// Whether the command is allowed in this state of the connection.
    fn check(&mut self, name: &[u8], words: &[Bytes]) -> CommandResult<()> {
        // Lettuce asks only the first sentinel that answers its greeting.
        if self.is_unserved && matches!(name, b"hello" | b"ping") {
            return Err(CommandFault::no_leader());
        }
        if self.stranger_until.is_some()
            && !matches!(name, b"auth" | b"hello" | b"quit" | b"reset")
            && !self.is_for_sentinel(name, words)
        {
            self.admit()?;
        }
        if self.only_listens()
            && !matches!(
                name,
                b"subscribe"
                    | b"unsubscribe"
                    | b"psubscribe"
                    | b"punsubscribe"
                    | b"ping"
                    | b"quit"
                    | b"reset"
            )
        {
            return Err(CommandFault::mistake(format_args!(
                "Can't execute '{}': only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
                shown(name)
            )));
        }
        Ok(())
    }

    /// The command as a job; `None` for a command of the connection.
    fn job(&mut self, name: &[u8], words: &mut Vec<Bytes>) -> Option<CommandResult<KeyJob>> {
        if self.only_listens() {
            return None;
        }
        if let Some(command) = KeyCommand::named(name) {
            if !matches!(command.effect, Effect::Reads | Effect::Writes) && !self.multi.is_open() {
                return None;
            }
            return Some(command.check(words).map(|()| KeyJob::Command(command, std::mem::take(words))));
        }
        match name {
            b"eval" => Some(self.eval(words, ScriptAccess::Writes)),
            b"eval_ro" => Some(self.eval(words, ScriptAccess::Reads)),
            b"evalsha" => Some(self.eval_by_hash(words, ScriptAccess::Writes)),
            b"evalsha_ro" => Some(self.eval_by_hash(words, ScriptAccess::Reads)),
            _ if self.multi.is_open() && !multi::is_never_queued(name) => {
                Some(Err(CommandFault::unknown("command after MULTI", name)))
            }
            _ => None,
        }
    }

    /// Carries out a command of the connection. Those that write their answers themselves give `None`.
    async fn carry_out(&mut self, name: &[u8], words: &[Bytes]) -> Served<Option<RedisAnswer>> {
        self.count_watched(name, words)?;
        Ok(Some(match (name, words) {
            (b"auth", [token] | [_, token]) => self.authenticate(token).await?,
            (b"hello", _) => self.hello(words).await?,
            (b"client", [word, rest @ ..]) => self.about_client(word, rest).await?,
            (b"info", _) => self.info(words),
            (b"role", []) if self.stranger_until.is_some() => self.sentinel_role(),
            (b"command", _) | (b"config" | b"cluster", [_, ..]) | (b"wait", [_, _]) | (b"role", []) => {
                server::answer(name, words)?
            }
            (b"sentinel", [word, rest @ ..]) => self.about_sentinel(word, rest).await?,
            (b"select", [number]) => {
                self.user.database = RedisDatabase::parse(number)?;
                RedisAnswer::OK
            }
            (b"reset", []) => self.reset(),
            (b"quit", _) => {
                self.wire.answer(&RedisAnswer::OK);
                return Err(Hangup::ClientLeft.into());
            }
            (b"script", [word, rest @ ..]) => self.about_scripts(word, rest)?,
            (b"multi", []) => self.multi.open()?,
            (b"exec", []) => self.exec().await?,
            (b"discard", []) => self.multi.discard()?,
            (b"watch", [_, ..]) => self.watch(words).await?,
            (b"unwatch", []) => self.multi.unwatch(),
            (b"subscribe", [_, ..]) => return self.subscribe(TopicKind::Channel, words).await,
            (b"psubscribe", [_, ..]) => return self.subscribe(TopicKind::Pattern, words).await,
            (b"unsubscribe", _) => return self.unsubscribe(TopicKind::Channel, words).await,
            (b"punsubscribe", _) => return self.unsubscribe(TopicKind::Pattern, words).await,
            (b"ping", [] | [_]) => channels::pong(words.first()),
            (b"keys", [pattern]) => self.list_keys(pattern).await?,
            (b"scan", [cursor, options @ ..]) => self.scan(cursor, options).await?,
            (b"dbsize", []) => self.count_keys().await?,
            (b"flushdb", [] | [_]) => self.flush_keys(Some(self.user.database)).await?,
            (b"flushall", [] | [_]) => self.flush_keys(None).await?,
            _ if let Some(command) = KeyCommand::named(name) => self.pop_waiting(command, words).await?,
            _ => {
                let known = CONNECTION_COMMANDS.split(' ').find(|known| known.as_bytes() == name);
                let unknown = || CommandFault::unknown("command", name);
                return Err(known.map_or_else(unknown, CommandFault::arguments).into());
            }
        }))
    }

    /// Decides and answers the commands that are queued.
    async fn decide_jobs(&mut self) -> Result<(), Hangup> {
        while !self.jobs.is_empty() {
            if self.stop.is_cancelled() {
                return Err(Hangup::NodeStops);
            }
            let decided = self.user.decide(&self.jobs, self.tracking_use()).await?;
            self.note(&decided)?;
            self.jobs.drain(..decided.answers.len());
            for answer in &decided.answers {
                self.wire.answer(answer);
                self.wire.flush_if_much().await?;
            }
            // Answers are sent now, so that a granted lock doesn't wait for the commit of later commands in the pipeline.
            self.wire.flush().await?;
            self.track(&decided).await;
            // Scripts that touch no key never wait, and would monopolize the thread.
            fair::yield_if_due().await;
        }
        Ok(())
    }

    /// Takes note of a decision before it is answered. Without a quorum the connection ends instead of answering `LOADING`: ioredis
    /// and Lettuce then send the command to another node, but they give up after an error.
    fn note(&mut self, decided: &Decided) -> Result<(), Hangup> {
        self.end_tracking_exception();
        self.wire.pace.note_decided(decided);
        let mut blocked = decided.footprint.looked.keys().take_while(|_| decided.has_met_block);
        self.closed_out_of = blocked.find(|name| self.user.keys.is_closed(name)).cloned();
        if self.user.server.polled.note_attempt(decided) {
            self.wire.pace.note_refusal();
        }
        let is_put_off =
            matches!(decided.answers.first(), Some(RedisAnswer::Error(text)) if text.starts_with("LOADING"));
        if is_put_off && !self.is_unserved && self.user.server.sentinel.is_cut_off() {
            Err(Hangup::NoQuorum)
        } else {
            Ok(())
        }
    }

    /// Decides one job at once.
    async fn decide(&mut self, job: &KeyJob) -> Served {
        Ok(self.decide_unless_closed(job).await?.unwrap_or_else(|refusal| refusal))
    }

    /// As [`Self::decide`]. The error is the answer of a job that a closure has refused.
    async fn decide_unless_closed(&mut self, job: &KeyJob) -> Served<Result<RedisAnswer, RedisAnswer>> {
        let decided =
            self.user.decide(std::slice::from_ref(job), self.tracking_use()).await.map_err(Hangup::from)?;
        self.note(&decided)?;
        self.track(&decided).await;
        let answer = decided.answers.into_iter().next().ok_or(Hangup::OutcomeUnknown)?;
        Ok(if decided.is_closed { Err(answer) } else { Ok(answer) })
    }
}

/// The commands that can't stand in a script.
const CONNECTION_COMMANDS: &str = "auth client cluster command config dbsize discard eval eval_ro evalsha evalsha_ro exec \
    flushall flushdb hello info keys multi psubscribe punsubscribe quit reset role scan script select sentinel subscribe \
    unsubscribe unwatch wait watch";

/// Ends at `deadline`, if there is one.
async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => kunci_process::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
