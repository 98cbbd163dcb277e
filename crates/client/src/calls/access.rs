//! The calls that read and change access control: callers, roles, access tokens and the access mode.

use crate::calls::cells::ChangeInCells;
use crate::calls::{CHANGED_WITHIN, Calls};
use crate::error::Error;
use crate::protocol::http_call::{HttpCall, encode};
use kunci_api::wire::{
    AccessBody, AccessChangeBody, AccessCheckBody, AccessTokenRequest, ApplyRequest, CallerRequest,
    ModeRequest, RoleRequest, WhoAmIBody,
};

/// A question for [`Calls::check_access`]: does this caller have this right? Without a resource and a prefix, it
/// asks about all resources.
#[derive(Clone, Debug, Default)]
pub struct AskedRight {
    /// The name of a caller in the access rules, which needn't be this client's.
    pub caller: String,
    /// The name of the right, such as `lock`.
    pub right: String,
    /// The whole name of one resource.
    pub resource: Option<String>,
    /// The prefix to check: all resources whose names begin with it.
    pub prefix: Option<String>,
}

impl Calls {
    /// Returns the caller that this client is authenticated as, with its roles and rules.
    ///
    /// # Errors
    /// [`Refused`](crate::ErrorKind::Refused) with [`Unauthenticated`](crate::Code::Unauthenticated) if the cluster
    /// doesn't accept the client's credentials, and the [common errors](crate::Error#common-errors).
    pub async fn who_am_i(&self) -> Result<WhoAmIBody, Error> {
        self.get("/whoami", &[]).await
    }

    /// Returns the access mode, and all callers, roles and access tokens.
    ///
    /// # Errors
    /// [`Refused`](crate::ErrorKind::Refused) with [`Forbidden`](crate::Code::Forbidden) if the client's caller may
    /// not read this, and the [common errors](crate::Error#common-errors).
    pub async fn access(&self) -> Result<AccessBody, Error> {
        self.get("/access", &[]).await
    }

    /// Checks whether a caller has a right.
    ///
    /// # Errors
    /// [`Refused`](crate::ErrorKind::Refused) with [`Forbidden`](crate::Code::Forbidden) if the client's caller may
    /// not read this, and the [common errors](crate::Error#common-errors).
    pub async fn check_access(&self, asked: &AskedRight) -> Result<AccessCheckBody, Error> {
        let AskedRight { caller, right, resource, prefix } = asked.clone();
        let query =
            [("caller", Some(caller)), ("right", Some(right)), ("resource", resource), ("prefix", prefix)];
        self.get("/access/check", &query).await
    }

    /// Creates a caller, or replaces its roles, identities, limits and note.
    ///
    /// # Errors
    /// - [`Invalid`](crate::ErrorKind::Invalid) if a name or a field is invalid.
    /// - [`Refused`](crate::ErrorKind::Refused) with [`AccessChanged`](crate::Code::AccessChanged) if the request
    ///   names a revision that is no longer current, or with [`LastAdmin`](crate::Code::LastAdmin) if no caller
    ///   could change access afterwards.
    /// - The [common errors](crate::Error#common-errors).
    pub async fn put_caller(
        &self,
        name: &str,
        caller: &CallerRequest,
    ) -> Result<ChangeInCells<AccessChangeBody>, Error> {
        self.call(HttpCall::put(format!("/access/callers/{}", encode(name)), caller)).await
    }

    /// Creates a role, or replaces its rules.
    ///
    /// # Errors
    /// As [`Calls::put_caller`].
    pub async fn put_role(
        &self,
        name: &str,
        role: &RoleRequest,
    ) -> Result<ChangeInCells<AccessChangeBody>, Error> {
        self.call(HttpCall::put(format!("/access/roles/{}", encode(name)), role)).await
    }

    /// Removes a role.
    ///
    /// # Errors
    /// As [`Calls::put_caller`].
    pub async fn remove_role(&self, name: &str) -> Result<ChangeInCells<AccessChangeBody>, Error> {
        self.call(HttpCall::delete(format!("/access/roles/{}", encode(name)))).await
    }

    /// Registers an access token by its hash.
    ///
    /// # Errors
    /// As [`Calls::put_caller`].
    pub async fn put_access_token(
        &self,
        id: &str,
        token: &AccessTokenRequest,
    ) -> Result<ChangeInCells<AccessChangeBody>, Error> {
        self.call(HttpCall::put(format!("/access/tokens/{}", encode(id)), token)).await
    }

    /// Removes an access token.
    ///
    /// # Errors
    /// As [`Calls::put_caller`].
    pub async fn remove_access_token(&self, id: &str) -> Result<ChangeInCells<AccessChangeBody>, Error> {
        self.call(HttpCall::delete(format!("/access/tokens/{}", encode(id)))).await
    }

    /// Changes roles, callers and the policy in one step.
    ///
    /// # Errors
    /// As [`Calls::put_caller`] and [`Calls::change_policy`].
    pub async fn apply(&self, request: &ApplyRequest) -> Result<AccessChangeBody, Error> {
        self.call(HttpCall::post("/access/apply", request).within(CHANGED_WITHIN)).await
    }

    /// Sets the access mode, which decides whether clients must authenticate.
    ///
    /// # Errors
    /// As [`Calls::put_caller`].
    pub async fn set_access_mode(
        &self,
        mode: &ModeRequest,
    ) -> Result<ChangeInCells<AccessChangeBody>, Error> {
        self.call(HttpCall::put("/access/mode", mode)).await
    }
}
