//! `kunci access`: manages callers, roles, access tokens and the access mode. The cluster decides what is allowed.

mod args;
mod token;

use crate::cluster::federation::check_confirmed;
use crate::exit::{Exit, Failure};
use crate::forcing;
use crate::output::{Output, or_dash, table};
use crate::text::duration::human;
pub(crate) use args::{AccessArgs, rule};
use args::{AccessCommand, CallerCommand, RoleCommand, TokenCommand};
use kunci_api::wire::{AccessBody, AccessChangeBody, CallerRequest, LimitsBody, ModeRequest, RoleRequest};
use kunci_client::unstable::{ChangeInCells, FORCE_ROUND};
pub(crate) use token::{draw, write_token};

/// Runs the command.
pub(crate) async fn run(args: &AccessArgs, output: &Output) -> Result<Exit, Failure> {
    match &args.command {
        AccessCommand::Status { ask } => {
            output.answer(&ask.reads()?.access().await?, status)?;
        }
        AccessCommand::Caller { command: CallerCommand::Put(put) } => {
            let request = CallerRequest {
                replaces: None,
                roles: put.roles.clone(),
                identities: put.identities.clone(),
                limits: LimitsBody {
                    leases_max: put.leases_max,
                    waiters_max: put.waiters_max,
                    requests_per_second_max: put.requests_max,
                },
                note: put.note.clone(),
            };
            let done = put.ask.reads()?.put_caller(&put.caller, &request).await?;
            changed(&done, &format!("{} is a caller", put.caller), output)?;
        }
        AccessCommand::Caller { command: CallerCommand::Remove(remove) } => {
            let calls = remove.ask.reads()?;
            let mut done =
                calls.remove_caller(&remove.caller, remove.leases()).await.map_err(forcing::failure)?;
            forcing::announce(&done.body.waits_for, output);
            while !done.body.waits_for.is_empty() {
                done = calls.remove_caller(&remove.caller, Some(FORCE_ROUND)).await?;
            }
            changed(&done, &format!("{} is no caller", remove.caller), output)?;
        }
        AccessCommand::Role { command: RoleCommand::Put { role, rules, ask } } => {
            let request = RoleRequest { replaces: None, rules: rules.clone() };
            let done = ask.reads()?.put_role(role, &request).await?;
            changed(&done, &format!("{role} is a role"), output)?;
        }
        AccessCommand::Role { command: RoleCommand::Remove { role, ask } } => {
            changed(&ask.reads()?.remove_role(role).await?, &format!("{role} is no role"), output)?;
        }
        AccessCommand::Token { command: TokenCommand::New(new) } => token::new(new, output).await?,
        AccessCommand::Token { command: TokenCommand::Ls { ask } } => {
            output.answer(&ask.reads()?.access().await?, tokens)?;
        }
        AccessCommand::Token { command: TokenCommand::Remove { id, ask } } => {
            let done = ask.reads()?.remove_access_token(id).await?;
            changed(&done, &format!("no access token {id} is in force"), output)?;
        }
        AccessCommand::Mode { mode, ask } => {
            let done = ask.reads()?.set_access_mode(&ModeRequest { mode: (*mode).into() }).await?;
            changed(&done, mode.meaning(), output)?;
        }
        AccessCommand::Can(can) => return can.ask(output).await,
    }
    Ok(Exit::Done)
}

/// Prints the result of a change, with warnings about effects that may be unintended. Fails if a cell lacks the change.
fn changed(done: &ChangeInCells<AccessChangeBody>, fact: &str, output: &Output) -> Result<(), Failure> {
    output.answer(done, |_| fact.to_owned())?;
    done.body.warnings.iter().for_each(|warning| output.message(warning));
    check_confirmed(&done.unconfirmed_cells)
}

fn status(access: &AccessBody) -> String {
    let mode = args::AccessModeArg::from(access.mode).meaning();
    let callers = access.callers.iter().map(|caller| {
        let tokens = access.tokens.iter().filter(|token| token.caller == caller.caller && !token.is_session);
        vec![
            caller.caller.clone(),
            caller.roles.join(","),
            tokens.count().to_string(),
            caller.identities.join(","),
            or_dash(caller.note.as_ref()),
        ]
    });
    let callers: Vec<_> = callers.collect();
    let roles = access.roles.iter().flat_map(|role| {
        role.rules.iter().map(|rule| vec![role.role.clone(), rule.to_string()]).collect::<Vec<_>>()
    });
    let roles: Vec<_> = roles.collect();
    let mut text = mode.to_owned();
    if !callers.is_empty() {
        text.push_str(&format!(
            "\n\n{}",
            table(&["CALLER", "ROLES", "TOKENS", "IDENTITIES", "NOTE"], &callers)
        ));
    }
    if !roles.is_empty() {
        text.push_str(&format!("\n\n{}", table(&["ROLE", "MAY"], &roles)));
    }
    text
}

fn tokens(access: &AccessBody) -> String {
    let row = |token: &kunci_api::wire::AccessTokenBody| {
        let ends = token.ends_in_ms.map_or_else(|| "never".to_owned(), |ms| format!("in {}", human(ms)));
        let what = if token.is_session { "a browser's session" } else { "" };
        let note = token.note.clone().or_else(|| Some(what.to_owned()).filter(|what| !what.is_empty()));
        vec![token.id.clone(), token.caller.clone(), ends, or_dash(note)]
    };
    let rows: Vec<_> = access.tokens.iter().map(row).collect();
    table(&["ID", "CALLER", "ENDS", "NOTE"], &rows)
}
