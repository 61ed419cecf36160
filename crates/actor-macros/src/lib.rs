//! The macros of `quorate-actor`. Use them through that crate, which also documents and tests them.

#![warn(missing_docs)]

mod grain;
mod protocol;

use proc_macro::TokenStream;

/// Lets a message type travel between nodes. See the trait `quorate_actor::remote::Protocol`.
#[proc_macro_derive(Protocol, attributes(protocol, serde))]
pub fn derive_protocol(input: TokenStream) -> TokenStream {
    let input = syn::parse_macro_input!(input as syn::DeriveInput);
    protocol::derive(&input).unwrap_or_else(syn::Error::into_compile_error).into()
}

/// Makes a typed virtual actor from a trait. See the module `quorate_actor::cluster::grain`.
#[proc_macro_attribute]
pub fn grain(arguments: TokenStream, item: TokenStream) -> TokenStream {
    grain::expand(arguments.into(), item.into()).unwrap_or_else(syn::Error::into_compile_error).into()
}
