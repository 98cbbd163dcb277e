//! The arguments that name the resource or prefix for `kunci close` and `kunci open`.

use crate::exit::Failure;
use crate::text::names;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kunci_types::ResourceScope;

/// One resource, a prefix, or all resources.
#[derive(Debug, Args)]
pub(crate) struct ClosureScopeArgs {
    /// The resource, such as orders/42. With --prefix: the prefix, such as orders/.
    // An unset variable in a script must not close everything.
    #[arg(required_unless_present = "all", value_parser = NonEmptyStringValueParser::new())]
    name: Option<String>,
    /// All resources whose names begin with NAME.
    #[arg(long)]
    prefix: bool,
    /// All resources. This is the same as an empty prefix.
    #[arg(long, conflicts_with_all = ["name", "prefix"])]
    all: bool,
}

impl ClosureScopeArgs {
    /// What the arguments mean together.
    pub(crate) fn read(&self) -> Result<ResourceScope, Failure> {
        match &self.name {
            Some(name) if self.prefix => names::read("prefix", ResourceScope::prefix(name)),
            Some(name) => names::listed(name).map(ResourceScope::Resource),
            None => Ok(ResourceScope::everything()),
        }
    }
}
