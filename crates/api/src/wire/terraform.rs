//! The lock of Terraform's and OpenTofu's http backend, in their own JSON.
//!
//! The `ID` that a client chose is never shown. It is the request id, with which the lease can be ended, so others
//! see the fencing token in its place.

use crate::wire::acquire::AcquireArguments;
use crate::wire::body::parse;
use crate::wire::code::Code;
use crate::wire::invalid::Invalid;
use crate::wire::problem::Problem;
use crate::wire::request::{Cancelled, at};
use crate::wire::view::ListedBody;
use kunci_types::{
    FencingToken, LockDelay, LockMode, LockSet, Metadata, Owner, RequestId, ResourceName, Ttl, Visible, Wait,
};
use serde::{Deserialize, Serialize};

/// The owner to use if `Who` isn't a valid owner. Terraform makes `Who` from the account and host names, so its user
/// can't correct it.
const OWNER_UNNAMED: &str = "terraform";

/// What Terraform calls lock info: the body of a lock, of an unlock, and of the response to a refused lock.
///
/// Unknown fields are ignored, since a later Terraform may add some.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct TerraformLock {
    #[serde(rename = "ID")]
    id: String,
    operation: String,
    info: String,
    who: String,
    version: String,
    /// Terraform fails to parse a body in which this isn't a timestamp.
    #[serde(skip_serializing_if = "String::is_empty")]
    created: String,
    path: String,
}

/// What an unlock asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TerraformUnlock {
    /// The unlock at the end of a Terraform run. It names the request that took the lock.
    Own(Cancelled),
    /// OpenTofu's `force-unlock`: it names the `ID` that an error response has shown.
    Force(FencingToken),
    /// Terraform's `force-unlock`, which sends nothing.
    ForceUnnamed,
}

/// The metadata of a lease that Terraform took. It has `Created`, so that a second run with the same `ID` isn't taken for
/// a retry of the first.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TerraformRun {
    operation: String,
    version: String,
    created: String,
}

impl TerraformLock {
    /// Converts it to an acquire of `resource` that doesn't wait. The same body is the same request, so a client's
    /// retry applies once.
    ///
    /// # Errors
    /// [`Invalid`] if `Who` is empty, `ID` isn't a valid request id, or the other fields are too long for metadata.
    pub fn read(self, resource: ResourceName, ttl: Option<Ttl>) -> Result<AcquireArguments, Invalid> {
        if self.who.is_empty() {
            // An unlock without `Who` is read as a `force-unlock`, so this client couldn't unlock normally.
            return Err(Invalid::Value { field: "Who".to_owned(), text: "expected user@host".to_owned() });
        }
        let Cancelled { owner, request_id } = self.request()?;
        let run = TerraformRun { operation: self.operation, version: self.version, created: self.created };
        // Serializing three strings can't fail.
        let run = serde_json::to_string(&run).unwrap_or_default();
        Ok(AcquireArguments {
            locks: LockSet::one(resource, LockMode::Exclusive),
            owner,
            request_id: Some(request_id),
            ttl,
            wait: Wait::Try,
            lock_delay: LockDelay::from_ms(0),
            job: None,
            metadata: Some(Metadata::parse(&run).map_err(at("Operation, Version and Created"))?),
        })
    }

    /// The response that refuses a lock on `resource`. `status` adds details of the holder, if the client may read the lock.
    ///
    /// Terraform prints all of it. Under `-lock-timeout` it asks again when there is an `ID`, and gives up when there is none.
    pub fn refusal(resource: &ResourceName, problem: &Problem, status: Option<&ListedBody>) -> Self {
        let id = match (problem.code, problem.fencing_token) {
            (Code::Held, Some(token)) => token.to_string(),
            (Code::LockDelay | Code::Closed | Code::WaitersAhead | Code::TimedOut, _) => {
                problem.code.as_str().to_owned()
            }
            _ => String::new(),
        };
        // The status was read a moment later, and may be the next holder's.
        let status = status.filter(|status| status.fencing_token == problem.fencing_token);
        let run = status.and_then(run_of).unwrap_or_default();
        Self {
            id,
            operation: Visible(&run.operation).to_string(),
            info: Visible(&problem.detail).to_string(),
            who: Visible(problem.holder.as_deref().unwrap_or_default()).to_string(),
            version: Visible(&run.version).to_string(),
            created: status.and_then(|status| status.held_since.clone()).unwrap_or_default(),
            path: Visible(resource.as_str()).to_string(),
        }
    }

    /// Whether this error response makes Terraform ask again.
    pub fn is_worth_waiting(&self) -> bool {
        !self.id.is_empty()
    }

    /// Whether the lock's holder is a Terraform run, judged by the lease's metadata.
    pub fn is_holder(status: &ListedBody) -> bool {
        run_of(status).is_some()
    }

    fn request(&self) -> Result<Cancelled, Invalid> {
        Ok(Cancelled {
            owner: Owner::parse(&self.who).unwrap_or_else(|_| Owner::from_log(OWNER_UNNAMED)),
            request_id: RequestId::parse(&self.id).map_err(at("ID"))?,
        })
    }
}

impl TerraformUnlock {
    /// Reads the body of an unlock. A normal unlock has `Who`; a `force-unlock` doesn't.
    ///
    /// # Errors
    /// [`Invalid`] if the body is malformed, or its `ID` is neither a valid request id (with `Who`) nor a fencing
    /// token (without).
    pub fn read(body: &[u8]) -> Result<Self, Invalid> {
        if body.is_empty() {
            return Ok(Self::ForceUnnamed);
        }
        let lock: TerraformLock = parse(body)?;
        if !lock.who.is_empty() {
            return lock.request().map(Self::Own);
        }
        let token = lock.id.parse().ok().and_then(|number| FencingToken::presented(number).ok());
        token.map(Self::Force).ok_or_else(|| Invalid::Value {
            field: "ID".to_owned(),
            text: "expected the holder's fencing token, which a refused lock shows as its ID".to_owned(),
        })
    }
}

fn run_of(status: &ListedBody) -> Option<TerraformRun> {
    parse(status.metadata.as_deref()?.as_bytes()).ok()
}
