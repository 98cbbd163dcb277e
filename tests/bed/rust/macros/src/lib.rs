//! The attribute for tests that run in virtual time. Use it through `kunci_harness::virtual_time`.
#![expect(clippy::unwrap_used, reason = "the texts that are parsed here are valid")]

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Turns `async fn name() { … }` into a test that passes its body to `kunci_harness::virtual_time::run`.
#[proc_macro_attribute]
pub fn test(_arguments: TokenStream, function: TokenStream) -> TokenStream {
    let code = |text: &str| text.parse::<TokenStream>().unwrap();
    let around = |delimiter, inner| TokenStream::from(TokenTree::Group(Group::new(delimiter, inner)));
    let mut head: Vec<_> = function.into_iter().filter(|token| token.to_string() != "async").collect();
    let future = TokenStream::from_iter([code("|| async"), head.pop().into_iter().collect()]);
    let call = [code("::kunci_harness::virtual_time::run"), around(Delimiter::Parenthesis, future)];
    let body = around(Delimiter::Brace, call.into_iter().collect());
    [code("#[::core::prelude::v1::test]"), head.into_iter().collect(), body].into_iter().collect()
}
