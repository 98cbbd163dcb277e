//! A line of a transcript as an entry.
//!
//! `@<time> <command> & <command>…`; `a/q1` is request `q1` of owner `a`, `a@svc/q1` the same asked for by the
//! authenticated caller `svc`; `a#3` is owner and token as proof; `x,y` are several resources.

use super::access::scope;
use super::names::Names;
use kunci_core::command::{
    Abandon, Acquire, Cancel, CloseResources, Command, Configure, Departure, Detach, Entry, ForceRelease,
    Handover, LeaseLasts, OpenResources, Proof, RaiseFeatureLevel, RaiseRevision, Release, Renew, Renewal,
    RequestIdFrom, SetPolicy, Transfer,
};
use kunci_core::{FeatureLevel, LockTable, RequestKey};
use kunci_types::{
    Caller, CallerName, CloseFor, ClosureId, ClusterPolicy, ClusterTime, FencingToken, LockDelay, LockMode,
    LockSet, Metadata, Owner, Permits, Reason, RequestId, ResourceName, Revision, Ttl, Wait,
};

/// Reads `<time> <command> & <command>…`.
pub(crate) fn entry(line: &str, table: &LockTable, names: &mut Names) -> Entry {
    let (now, commands) = line.split_once(' ').expect("a time and commands");
    let commands = commands.split(" & ").filter(|text| *text != "tick");
    let commands = commands.map(|text| command(text, table, names)).collect();
    Entry::new(ClusterTime::from_ms(duration_ms(now)), commands)
}

fn command(text: &str, table: &LockTable, names: &mut Names) -> Command {
    let words: Vec<&str> = text.split(' ').collect();
    let (verb, words) = words.split_first().expect("a verb");
    match *verb {
        "acquire" => Command::Acquire(acquire(words, names)),
        "renew" => Command::Renew(Renew {
            leases: words.split(|word| *word == "+").map(|words| renewal(words, names)).collect(),
        }),
        "release" => Command::Release(Release {
            resource: resource(words[0]),
            proof: proof(words[1], names),
            close_for: close_for(words, "close"),
            session: super::sessions::named(words),
            report: super::jobs::report(words),
        }),
        "remove-job" => Command::RemoveJob(resource(words[0])),
        "transfer" => Command::Transfer(transfer(words, names)),
        "close" => Command::Close(CloseResources {
            id: closure_id(words[0]),
            scope: scope(words[1]),
            reason: Reason::parse(words[2]).expect("a reason"),
            close_for: close_for(words, "for"),
        }),
        "open" => Command::Open(match words {
            [id, closed] => OpenResources::Closure { id: closure_id(id), scope: scope(closed) },
            _ => OpenResources::Resource(resource(words[0])),
        }),
        "cancel" => {
            let (caller, _, request_id) = request(words[1]);
            Command::Cancel(Cancel { resource: resource(words[0]), caller, request_id })
        }
        "detach" => {
            let (caller, _, request_id) = request(words[0]);
            Command::Detach(Detach {
                request: RequestKey::new(&caller, &request_id),
                attempt: names.attempt(&call(words, &request_id)),
                departure: if words.contains(&"told") { Departure::Answered } else { Departure::Lost },
            })
        }
        "abandon" => {
            let (caller, _, request_id) = request(words[0]);
            Command::Abandon(Abandon {
                request: RequestKey::new(&caller, &request_id),
                attempt: names.attempt(&call(words, &request_id)),
            })
        }
        "force" => Command::ForceRelease(ForceRelease {
            resource: resource(words[0]),
            token: token(words[1]),
            reason: Reason::parse(words[2]).expect("a reason"),
            handover: handover(words),
        }),
        "access" => Command::ChangeAccess(super::access::change(words)),
        "zk" => Command::Keys(super::tree::request(words)),
        "time-of-day" => Command::Keys(super::keys::time_of_day(words)),
        "txn" => Command::Keys(super::keys::transaction(words)),
        "session" => Command::Keys(super::keys::about_session(words)),
        "begin" | "keep" | "end" | "exited" | "force-end" => {
            Command::Session(super::sessions::command(verb, words))
        }
        "import" => Command::Import(super::import::command(words).into()),
        "clock" => Command::SetClock(super::jobs::time_of_day_ms(words[0])),
        "take-over" => Command::TakeOver,
        "policy" => Command::SetPolicy(set_policy(words, table)),
        "configure" => Command::Configure(configure(words, table).into()),
        "raise" => Command::RaiseRevision(RaiseRevision { floor: revision(words[0]) }),
        "level" => Command::RaiseFeatureLevel(RaiseFeatureLevel {
            level: FeatureLevel::new(words[0].parse().expect("a level")),
        }),
        other => panic!("no such command: {other}"),
    }
}

fn acquire(words: &[&str], names: &mut Names) -> Acquire {
    let (caller, owner, request_id) = request(words[1]);
    let call = call(words, &request_id);
    let mode = match option(words, "permits") {
        Some(text) => LockMode::Permits(Permits::parse(text).expect("permits")),
        None if words.contains(&"shared") => LockMode::Shared,
        None => LockMode::Exclusive,
    };
    let any = option(words, "any").map(|count| count.parse().expect("a count"));
    Acquire {
        locks: LockSet::asked(words[0].split(',').map(resource).collect(), mode, any).expect("locks"),
        caller,
        owner,
        lasts: if words.contains(&"until-released") { LeaseLasts::UntilReleased } else { LeaseLasts::ForTtl },
        job: super::jobs::start(words).map(Into::into),
        request_id_from: if words.contains(&"server-id") {
            RequestIdFrom::Server
        } else {
            RequestIdFrom::Client
        },
        ttl: option(words, "ttl").map(|text| Ttl::from_ms(duration_ms(text))),
        wait: Wait::from_ms(option(words, "wait").map_or(0, duration_ms)),
        lock_delay: LockDelay::from_ms(option(words, "delay").map_or(0, duration_ms)),
        metadata: option(words, "meta").map(|text| Metadata::parse(text).expect("metadata")),
        lease_id: names.lease_id(&call),
        attempt: names.attempt(&call),
        request_id,
        session: super::sessions::named(words),
    }
}

/// `<resource> <lease> <recipient>/<request id>`.
fn transfer(words: &[&str], names: &mut Names) -> Transfer {
    let (to_caller, to_owner, request_id) = request(words[2]);
    Transfer {
        resource: resource(words[0]),
        lease_id: names.lease_id(words[1]),
        to_caller,
        to_owner,
        ttl: option(words, "ttl").map(|text| Ttl::from_ms(duration_ms(text))),
        new_lease_id: names.lease_id(&call(words, &request_id)),
        request_id,
    }
}

fn renewal(words: &[&str], names: &mut Names) -> Renewal {
    Renewal {
        resource: resource(words[0]),
        proof: proof(words[1], names),
        ttl: option(words, "ttl").map(|text| Ttl::from_ms(duration_ms(text))),
    }
}

fn proof(word: &str, names: &mut Names) -> Proof {
    match word.split_once('#') {
        None => Proof::LeaseId(names.lease_id(word)),
        Some((who, number)) => {
            let (caller, owner) = who_asks(who);
            Proof::OwnerToken { caller, owner, token: token(number) }
        }
    }
}

fn request(word: &str) -> (Caller, Owner, RequestId) {
    let (who, request_id) = word.split_once('/').expect("<owner>/<request id>");
    let (caller, owner) = who_asks(who);
    (caller, owner, RequestId::parse(request_id).expect("a request id"))
}

pub(crate) fn who_asks(who: &str) -> (Caller, Owner) {
    match who.split_once('@') {
        None => (Caller::Unproven(owner(who)), owner(who)),
        Some((shown, caller)) => (Caller::Proven(CallerName::parse(caller).expect("a caller")), owner(shown)),
    }
}

fn call(words: &[&str], request_id: &RequestId) -> String {
    format!("{request_id}.{}", option(words, "call").unwrap_or("1"))
}

fn policy(words: &[&str], current: &ClusterPolicy) -> ClusterPolicy {
    let mut policy = current.clone();
    for word in words {
        let (field, value) = word.split_once('=').expect("<field>=<value>");
        let number = duration_ms(value);
        match field {
            "ttl_min" => policy.ttl_ms_min = number,
            "ttl_max" => policy.ttl_ms_max = number,
            "ttl_default" => policy.ttl_ms_default = number,
            "total_hold" => policy.total_hold_ms_max = number,
            "wait_max" => policy.wait_ms_max = number,
            "delay_max" => policy.lock_delay_ms_max = number,
            "close_max" => policy.close_ms_max = number,
            "holders" => policy.holders_per_resource_max = number,
            "window" => policy.retry_window_ms = number,
            "state_bytes" => policy.state_bytes_max = number,
            "waiters_per_resource" => policy.waiters_per_resource_max = number,
            "waiters_per_namespace" => policy.waiters_per_namespace_max = number,
            "waiters" => policy.waiters_max = number,
            "leases_per_namespace" => policy.leases_per_namespace_max = number,
            "leases" => policy.leases_max = number,
            "leases_per_caller" => policy.leases_per_caller_max = number,
            "waiters_per_caller" => policy.waiters_per_caller_max = number,
            "waiter_grace" => policy.waiter_grace_ms = number,
            "failover_grace" => policy.failover_grace_ms = number,
            "key_life" => policy.key_life_ms_max = number,
            "key_hold" => policy.key_hold_ms_max = number,
            "sessions" => policy.sessions_max = number,
            "endless_max" => {}
            "endless" => policy.keys_without_end = number == 1,
            "owner_token" => policy.owner_token_proof = number == 1,
            other => panic!("no such policy field: {other}"),
        }
    }
    policy
}

pub(crate) fn option<'a>(words: &[&'a str], name: &str) -> Option<&'a str> {
    words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
}

/// `500`, `5s`, `1m`, `2h`, with `+` or `-` and milliseconds behind (`1m+1`); `max` is the type's largest.
pub(crate) fn duration_ms(text: &str) -> u64 {
    if text == "max" {
        return u64::MAX;
    }
    if let Some((left, right)) = text.split_once('+') {
        return duration_ms(left) + duration_ms(right);
    }
    if let Some((left, right)) = text.split_once('-') {
        return duration_ms(left) - duration_ms(right);
    }
    let unit = |suffix: char, ms: u64| text.strip_suffix(suffix).map(|number| (number, ms));
    let (number, ms) = unit('s', 1_000).or(unit('m', 60_000)).or(unit('h', 3_600_000)).unwrap_or((text, 1));
    number.parse::<u64>().unwrap_or_else(|_| panic!("not a duration: {text}")) * ms
}

/// A resource name.
pub(crate) fn resource(text: &str) -> ResourceName {
    ResourceName::parse(text).expect("a resource name")
}

fn close_for(words: &[&str], name: &str) -> Option<CloseFor> {
    option(words, name).map(|text| CloseFor::from_ms(duration_ms(text)))
}

fn closure_id(text: &str) -> ClosureId {
    ClosureId::parse(text).expect("a closure id")
}

fn owner(text: &str) -> Owner {
    Owner::parse(text).expect("an owner")
}

pub(super) fn revision(text: &str) -> Revision {
    Revision::new(duration_ms(text)).expect("a revision")
}

fn token(text: &str) -> FencingToken {
    FencingToken::presented(text.parse().expect("a token")).expect("a token")
}

fn set_policy(words: &[&str], table: &LockTable) -> SetPolicy {
    SetPolicy {
        replaces: revision(option(words, "replaces").expect("replaces=")),
        policy: ClusterPolicy {
            keys_without_end_max: option(words, "endless_max").map(|max| max.parse().expect("a count")),
            ..policy(&words[1..], table.policy())
        },
    }
}

/// `configure <as after policy> access <as after access>`
fn configure(words: &[&str], table: &LockTable) -> Configure {
    let (policy, access) = words.split_at(words.iter().position(|word| *word == "access").expect("access"));
    Configure { policy: set_policy(policy, table), access: super::access::change(&access[1..]) }
}

/// When the lock of a `force` or a `force-end` passes on.
pub(crate) fn handover(words: &[&str]) -> Handover {
    if words.contains(&"after-holder") { Handover::AfterHolder } else { Handover::Now }
}
