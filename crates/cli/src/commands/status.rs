//! `kunci status`.

use crate::exit::{Exit, Failure};
use crate::flags::AskArgs;
use crate::output::{Output, card, or_dash, quoted, table_with_extras};
use crate::text::duration::{ends_in, has_end, human};
use crate::text::kinds;
use crate::text::names;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kunci_api::wire::{HolderBody, StatusBody};

/// `kunci status`.
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// The resource. The exit code is 0 even if it is free. With the right `audit`, you also see the holder's caller and address.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) resource: String,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Shows who holds the resource, or that it is free.
pub(crate) async fn run(args: &StatusArgs, output: &Output) -> Result<Exit, Failure> {
    let resource = names::listed(&args.resource)?;
    let calls = args.ask.reads()?;
    let body = calls.whole_status(&resource).await?;
    output.answer(&body, |body| human_form(&args.resource, body))?;
    if let Some(note) = names::note_on_path(&args.resource).filter(|_| !body.status.held) {
        output.message(&note);
    }
    Ok(Exit::Done)
}

fn human_form(resource: &str, body: &StatusBody) -> String {
    let forced = body.status.forced.iter().map(|one| {
        let (holder, token, left) = (quoted(&one.holder), one.fencing_token, human(one.remaining_ms));
        format!("\n\n{holder} (token {token}) is forced, and may still work: the lock passes on when it lets go, or in {left}")
    });
    let next = body.next_waiter.as_ref().and_then(|next| {
        Some(format!(
            "\n\n{} is next, and waits for several resources: it needs {}",
            quoted(&next.owner),
            kinds::need(next)?
        ))
    });
    state_card(resource, body) + &forced.chain(next).collect::<String>()
}

fn state_card(resource: &str, body: &StatusBody) -> String {
    let status = &body.status;
    let mode = ("mode", kinds::mode(status.mode.as_deref(), status.permits_used, status.permits_of));
    let waiting = ("waiting", Some(status.queue_length.to_string()));
    let closure = ("closure", status.closure.as_deref().map(kinds::closure));
    if !status.held {
        let is_closed = status.lock_delay_ms.is_some() || status.closure.is_some();
        let state = match (status.done, is_closed) {
            (true, _) => "done",
            (false, true) if status.paused => "paused after a failed run",
            (false, true) => "closed",
            (false, false) => "free",
        };
        let opens_in = ("opens in", status.lock_delay_ms.map(human));
        return card(&format!("{resource} is {state}"), &[mode, opens_in, waiting, closure]);
    }
    if let Some(kind) = kinds::data(status) {
        let fields = [
            ("created by", status.holder.clone()),
            ("caller", body.caller.clone()),
            ("address", body.address.clone()),
            ("token", status.fencing_token.map(|token| token.to_string())),
            ("age", status.held_ms.map(human)),
            ("ends in", status.remaining_ms.filter(has_end).map(human)),
            waiting,
            closure,
        ];
        // A lock that was taken without a TTL looks like any other value.
        let doubt = if kind == "value" { " without an end, and probably" } else { "," };
        return card(&format!("{resource} is a {kind}{doubt} not a lock"), &fields);
    }
    let title = format!("{resource} is held");
    let Some(count) = status.holder_count else {
        let fields = [
            ("holder", status.holder.clone()),
            ("caller", body.caller.clone()),
            ("address", body.address.clone()),
            ("held as", kinds::key(status.key)),
            ("token", status.fencing_token.map(|token| token.to_string())),
            ("ends in", status.remaining_ms.map(ends_in)),
            ("held for", status.held_ms.map(human)),
            ("hold limit", status.hold_remaining_ms.map(|ms| format!("in {}", human(ms)))),
            ("ttl", status.ttl_ms.filter(|ms| *ms > 0 && has_end(ms)).map(human)),
            waiting,
            ("metadata", status.metadata.clone()),
            closure,
        ];
        return card(&title, &fields);
    };
    let count = match body.holders.len() {
        shown if (shown as u64) < count => format!("{count}, the oldest {shown} below"),
        _ => count.to_string(),
    };
    let epoch = ("epoch", status.fence_epoch.map(|epoch| epoch.to_string()));
    let card = card(&title, &[mode, ("holders", Some(count)), epoch, waiting, closure]);
    format!("{card}\n\n{}", holders(&body.holders))
}

fn holders(holders: &[HolderBody]) -> String {
    let row = |holder: &HolderBody| {
        vec![
            quoted(&holder.holder),
            holder.fencing_token.to_string(),
            human(holder.remaining_ms),
            human(holder.held_ms),
            or_dash(holder.hold_remaining_ms.map(human)),
            or_dash(holder.permits),
            or_dash(holder.metadata.as_deref().map(quoted)),
            or_dash(holder.caller.as_deref().map(quoted)),
            or_dash(holder.address.as_ref()),
        ]
    };
    let rows: Vec<_> = holders.iter().map(row).collect();
    table_with_extras(
        &["HOLDER", "TOKEN", "ENDS IN", "HELD FOR"],
        &["HOLD LIMIT IN", "PERMITS", "METADATA", "CALLER", "ADDRESS"],
        &rows,
    )
}
