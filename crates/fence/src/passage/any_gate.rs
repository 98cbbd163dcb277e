//! A gate, which keeps the largest fencing token of each resource, either in memory or on disk.

use crate::gate::{AdmitError, Admitted, FileGate, Gate};
use kunci_types::{FencingToken, ResourceName};

/// Where tokens are kept.
#[derive(Debug)]
pub enum AnyGate {
    /// In memory, for protected data that doesn't outlive the process.
    Memory(Gate),
    /// On disk.
    File(FileGate),
}

impl From<Gate> for AnyGate {
    fn from(gate: Gate) -> Self {
        Self::Memory(gate)
    }
}

impl From<FileGate> for AnyGate {
    fn from(gate: FileGate) -> Self {
        Self::File(gate)
    }
}

impl AnyGate {
    pub(super) async fn admit(
        &self,
        resource: &ResourceName,
        token: FencingToken,
    ) -> Result<Admitted, AdmitError> {
        match self {
            Self::Memory(gate) => gate.admit(resource, token),
            Self::File(gate) => gate.admit(resource, token).await,
        }
    }

    pub(super) fn kept_of(&self, resource: &ResourceName) -> Option<FencingToken> {
        match self {
            Self::Memory(gate) => gate.kept_of(resource),
            Self::File(gate) => gate.kept_of(resource),
        }
    }

    /// How many resources are kept.
    pub fn resources(&self) -> usize {
        match self {
            Self::Memory(gate) => gate.resources(),
            Self::File(gate) => gate.resources(),
        }
    }

    /// Checks that the gate still admits tokens.
    ///
    /// # Errors
    /// [`AdmitError::Stopped`] if the gate has stopped after a disk failure.
    pub fn check(&self) -> Result<(), AdmitError> {
        match self {
            Self::Memory(_) => Ok(()),
            Self::File(gate) => gate.check(),
        }
    }
}
