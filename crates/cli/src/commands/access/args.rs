//! The options of `kunci access`.

use crate::exit::{CODES, Exit, Failure};
use crate::flags::AskArgs;
use crate::output::{Form, Output};
use clap::{Args, Subcommand, ValueEnum};
use kunci_api::wire::{AccessCheckBody, ForceMode, ModeBody, RuleBody};
use kunci_client::unstable::AskedRight;
use std::path::PathBuf;

const STORY: &str = "\
For example, let a program lock the resources that begin with orders/:
  kunci access role put orders --rule 'lock,read prefix orders/'
  kunci access caller put jobs/report --role orders
  kunci access token new jobs/report --days 90 --file report.token
  kunci access can jobs/report lock orders/42

The rights lock, read, force and audit apply to resources. The rights policy, access, cluster,
monitor and backup apply to the whole cluster.

Every cluster has three built-in roles: admin (all rights), operator (all rights except lock,
access and backup) and viewer (read and monitor).";

/// `kunci access`.
#[derive(Debug, Args)]
#[command(after_help = STORY)]
pub(crate) struct AccessArgs {
    #[command(subcommand)]
    pub(super) command: AccessCommand,
}

/// What can be done about access.
#[derive(Debug, Subcommand)]
pub(super) enum AccessCommand {
    /// Show the access mode, the callers and the roles.
    #[command(after_help = CODES)]
    Status {
        #[command(flatten)]
        ask: AskArgs,
    },
    /// Create or remove a caller: a program or a person.
    Caller {
        #[command(subcommand)]
        command: CallerCommand,
    },
    /// Create or remove a role: rules that callers share.
    Role {
        #[command(subcommand)]
        command: RoleCommand,
    },
    /// Create, list or remove access tokens.
    Token {
        #[command(subcommand)]
        command: TokenCommand,
    },
    /// Set whether clients have to prove who they are.
    #[command(after_help = CODES)]
    Mode {
        /// The access mode. The metric kunci_trial_refusals_total has the count of `trial`.
        mode: AccessModeArg,
        #[command(flatten)]
        ask: AskArgs,
    },
    /// Check whether a caller has a right. The exit code is 0 for yes, and 1 for no.
    ///
    /// Example: `kunci access can jobs/report lock orders/42`
    #[command(after_help = CODES)]
    Can(CanArgs),
}

#[derive(Debug, Subcommand)]
pub(super) enum CallerCommand {
    /// Create a caller, or replace all its settings.
    #[command(after_help = CODES)]
    Put(PutCallerArgs),
    /// Remove a caller and its access tokens.
    #[command(after_help = CODES)]
    Remove(RemoveCallerArgs),
}

#[derive(Debug, Args)]
pub(super) struct PutCallerArgs {
    /// The caller's name, such as jobs/report.
    pub(super) caller: String,
    /// A role of the caller; may be repeated.
    #[arg(long = "role", value_name = "ROLE")]
    pub(super) roles: Vec<String>,
    /// A name in a client certificate that identifies the caller, such as dns:report.jobs.corp; may be repeated.
    #[arg(long = "identity", value_name = "IDENTITY")]
    pub(super) identities: Vec<String>,
    /// How many leases the caller may hold at a time. Default: the policy's leasesPerCallerMax.
    #[arg(long, value_name = "N")]
    pub(super) leases_max: Option<u64>,
    /// How many of the caller's requests may wait in queues. Default: the policy's waitersPerCallerMax.
    #[arg(long, value_name = "N")]
    pub(super) waiters_max: Option<u64>,
    /// How many acquires and reads the caller may send in a second. Renewals and releases never count. Default: the
    /// policy's requestsPerSecondPerCallerMax.
    #[arg(long, value_name = "N")]
    pub(super) requests_max: Option<u64>,
    /// A note for people to read.
    #[arg(long, value_name = "TEXT")]
    pub(super) note: Option<String>,
    #[command(flatten)]
    pub(super) ask: AskArgs,
}

#[derive(Debug, Args)]
pub(super) struct RemoveCallerArgs {
    /// The caller's name.
    pub(super) caller: String,
    /// Also end the caller's leases, which otherwise last until they are released or expire, and wait until their
    /// locks have passed on. If a cell is down, or a
    /// lease is in the last phase of a move between cells, the command says what may remain, and exits with 3. The
    /// caller's counters, and its other Redis and etcd keys that are data, stay.
    #[arg(long)]
    end_leases: bool,
    /// With --end-leases, pass the locks on at once. Use it only if the caller's programs are known to be dead.
    #[arg(long, requires = "end_leases")]
    now: bool,
    #[command(flatten)]
    pub(super) ask: AskArgs,
}

impl RemoveCallerArgs {
    /// The mode of the first call, if the leases are to end.
    pub(super) fn leases(&self) -> Option<ForceMode> {
        self.end_leases.then(|| ForceMode::of(self.now, Some(0)))
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum RoleCommand {
    /// Create a role, or replace its rules.
    #[command(after_help = CODES)]
    Put {
        /// The role's name.
        role: String,
        /// What the role allows, such as 'lock,read prefix orders/'. The forms are `RIGHTS prefix TEXT`,
        /// `RIGHTS resource NAME`, and just `RIGHTS` for everything. May be repeated.
        #[arg(long = "rule", value_name = "RULE", required = true, value_parser = rule)]
        rules: Vec<RuleBody>,
        #[command(flatten)]
        ask: AskArgs,
    },
    /// Remove a role that no caller has.
    #[command(after_help = CODES)]
    Remove {
        /// The role's name.
        role: String,
        #[command(flatten)]
        ask: AskArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum TokenCommand {
    /// Create an access token for a caller. The token is shown only once.
    ///
    /// A caller may have 16 tokens, so you can deploy a new token before you revoke the old one.
    #[command(after_help = CODES)]
    New(NewTokenArgs),
    /// List the access tokens, without their secrets.
    #[command(after_help = CODES)]
    Ls {
        #[command(flatten)]
        ask: AskArgs,
    },
    /// Revoke an access token. The token stops working within a second.
    #[command(after_help = CODES)]
    Remove {
        /// The token's id, as `kunci access token ls` shows it.
        id: String,
        #[command(flatten)]
        ask: AskArgs,
    },
}

#[derive(Debug, Args)]
pub(super) struct NewTokenArgs {
    /// The caller that the token identifies.
    pub(super) caller: String,
    /// How many days the token is valid. Default: until it is removed.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=36_500), value_name = "N")]
    pub(super) days: Option<u32>,
    /// Write the token to this file instead of printing it. Only the file's owner can read it. An existing file is
    /// replaced only after the new token has become valid.
    #[arg(long, value_name = "FILE")]
    pub(super) file: Option<PathBuf>,
    /// A note for people to read.
    #[arg(long, value_name = "TEXT")]
    pub(super) note: Option<String>,
    #[command(flatten)]
    pub(super) ask: AskArgs,
}

/// Whether clients have to prove who they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum AccessModeArg {
    /// Allow every request.
    Open,
    /// Allow every request, but count the requests that `required` would refuse.
    Trial,
    /// Allow a request only if its caller is authenticated, and a rule allows it.
    Required,
}

impl AccessModeArg {
    pub(super) fn meaning(self) -> &'static str {
        match self {
            Self::Open => "open: nobody has to prove who they are",
            Self::Trial => {
                "trial: nobody is refused, and kunci_trial_refusals_total counts whom `required` would refuse"
            }
            Self::Required => "required: a call needs a caller, and a rule that allows it",
        }
    }
}

impl From<AccessModeArg> for ModeBody {
    fn from(mode: AccessModeArg) -> Self {
        match mode {
            AccessModeArg::Open => Self::Open,
            AccessModeArg::Trial => Self::Trial,
            AccessModeArg::Required => Self::Required,
        }
    }
}

impl From<ModeBody> for AccessModeArg {
    fn from(mode: ModeBody) -> Self {
        match mode {
            ModeBody::Open => Self::Open,
            ModeBody::Trial => Self::Trial,
            ModeBody::Required => Self::Required,
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct CanArgs {
    /// The caller.
    caller: String,
    /// The right, such as lock.
    right: String,
    /// The resource to check. Without a resource and --prefix, the caller needs the right for all resources.
    resource: Option<String>,
    /// Check all resources whose names begin with this text.
    #[arg(long, value_name = "TEXT", conflicts_with = "resource")]
    prefix: Option<String>,
    #[command(flatten)]
    ask: AskArgs,
}

impl CanArgs {
    pub(super) async fn ask(&self, output: &Output) -> Result<Exit, Failure> {
        let Self { caller, right, resource, prefix, ask } = self;
        let asked = AskedRight {
            caller: caller.clone(),
            right: right.clone(),
            resource: resource.clone(),
            prefix: prefix.clone(),
        };
        let answer = ask.reads()?.check_access(&asked).await?;
        output.answer(&answer, human_form)?;
        Ok(if answer.allowed { Exit::Done } else { Exit::Refused })
    }
}

fn human_form(answer: &AccessCheckBody) -> String {
    let AccessCheckBody { allowed, role, prefix, resource, .. } = answer;
    let scope = match (prefix.as_deref(), resource) {
        (_, Some(name)) => format!(", for resource {name}"),
        (Some(""), None) => ", for everything".to_owned(),
        (Some(prefix), None) => format!(", for prefix {prefix}"),
        (None, None) => String::new(),
    };
    match (allowed, role) {
        (true, Some(role)) => format!("yes, by role {role}{scope}"),
        (true, None) => "yes".to_owned(),
        (false, _) => "no: no rule of its roles allows it".to_owned(),
    }
}

impl AccessArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        match &self.command {
            AccessCommand::Status { ask } | AccessCommand::Mode { ask, .. } => ask.form(),
            AccessCommand::Can(args) => args.ask.form(),
            AccessCommand::Caller { command: CallerCommand::Put(args) } => args.ask.form(),
            AccessCommand::Caller { command: CallerCommand::Remove(args) } => args.ask.form(),
            AccessCommand::Role {
                command: RoleCommand::Put { ask, .. } | RoleCommand::Remove { ask, .. },
            } => ask.form(),
            AccessCommand::Token { command: TokenCommand::New(args) } => args.ask.form(),
            AccessCommand::Token { command: TokenCommand::Ls { ask } | TokenCommand::Remove { ask, .. } } => {
                ask.form()
            }
        }
    }
}

pub(crate) fn rule(text: &str) -> Result<RuleBody, &'static str> {
    let rule: RuleBody = text.parse()?;
    if rule.prefix.iter().chain(&rule.resource).any(|name| name.ends_with('*')) {
        return Err(
            "* is no wildcard here: `prefix a/` covers all names that begin with a/, and `everywhere` all",
        );
    }
    Ok(rule)
}
