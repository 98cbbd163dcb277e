//! Raises the feature level of a cluster: the number that selects which commands, rules and formats are in force.

use crate::wire::invalid::Invalid;
use crate::wire::number::whole;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Raise the cluster's feature level. It never falls again.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RaiseLevelRequest {
    /// The level, from 1. Every member must know it.
    #[serde(deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 4_294_967_295_u64, example = 1)]
    feature_level: u64,
}

impl RaiseLevelRequest {
    /// A request to raise the cluster to `feature_level`.
    pub fn new(feature_level: u32) -> Self {
        Self { feature_level: feature_level.into() }
    }

    /// The level.
    ///
    /// # Errors
    /// [`Invalid::Value`] unless the level is 1 to 2^32 − 1.
    pub fn read(&self) -> Result<u32, Invalid> {
        u32::try_from(self.feature_level).ok().filter(|level| *level > 0).ok_or_else(|| Invalid::Value {
            field: "featureLevel".to_owned(),
            text: format!("found {}: expected 1 to {}", self.feature_level, u32::MAX),
        })
    }
}

/// The cluster is at the feature level that was asked for, or above it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RaiseLevelBody {
    /// The level in force.
    pub feature_level: u32,
    /// Whether it was in force before.
    pub already: bool,
    /// The cluster's revision, as far as the node that answers has applied it.
    pub revision: u64,
}
