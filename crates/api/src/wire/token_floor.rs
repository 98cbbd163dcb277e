//! Raises the fencing tokens of a running cluster.

use crate::wire::invalid::Invalid;
use crate::wire::number::whole;
use kunci_types::Revision;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The largest floor of a running cluster: 2^51. A restore skips tokens, and must stay below [`Revision::FLOOR_MAX`].
pub const TOKEN_FLOOR_MAX: u64 = Revision::FLOOR_MAX.get() / 2;

/// Make all later fencing tokens larger than a number.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenFloorRequest {
    /// The largest token that a fence may have seen.
    #[serde(deserialize_with = "whole")]
    #[schema(maximum = 2_251_799_813_685_248_u64, example = 5000)]
    above: u64,
}

impl TokenFloorRequest {
    /// A request for tokens above this number.
    pub fn new(above: u64) -> Self {
        Self { above }
    }

    /// The floor.
    ///
    /// # Errors
    /// [`Invalid::Value`] above [`TOKEN_FLOOR_MAX`].
    pub fn read(&self) -> Result<Revision, Invalid> {
        Revision::new(self.above).filter(|floor| floor.get() <= TOKEN_FLOOR_MAX).ok_or_else(|| Invalid::Value {
            field: "above".to_owned(),
            text: format!(
                "the floor {} would leave too few tokens: expected at most {TOKEN_FLOOR_MAX}; reset the fence instead",
                self.above
            ),
        })
    }
}

/// All later tokens are above the floor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TokenFloorBody {
    /// Whether that was so before.
    pub already: bool,
    /// The cluster's revision. Every later token is larger.
    pub revision: u64,
}
