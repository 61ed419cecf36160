//! `#[grain]`: reads a trait here and in `method`, and writes what follows from it in `write`.

mod method;
mod write;

use proc_macro2::TokenStream;
use syn::parse::Parser as _;
use syn::{Attribute, Error, Item, ItemTrait, LitStr, Result, TraitItem};

use self::method::Method;

/// A trait that is fit to be a grain.
struct Grain {
    /// The trait, without its methods and without `protocol`.
    syntax: ItemTrait,
    /// The name of its kind in the cluster.
    kind: String,
    /// Its `#[protocol(..)]`, which is meant for the message type.
    protocol: Vec<Attribute>,
    methods: Vec<Method>,
}

pub(crate) fn expand(arguments: TokenStream, item: TokenStream) -> Result<TokenStream> {
    Ok(Grain::read(arguments, item)?.write())
}

impl Grain {
    fn read(arguments: TokenStream, item: TokenStream) -> Result<Self> {
        let mut syntax = match syn::parse2(item)? {
            Item::Trait(syntax) => syntax,
            other => {
                return Err(Error::new_spanned(other, "#[grain] belongs on a trait; its `impl` needs no attribute"));
            }
        };
        if !syntax.generics.params.is_empty() || syntax.generics.where_clause.is_some() {
            return Err(Error::new_spanned(&syntax.ident, "a grain can't be generic: a kind has one type of message"));
        }
        if syntax.items.is_empty() {
            return Err(Error::new_spanned(&syntax.ident, "a grain needs at least one method"));
        }
        let kind = read_kind(arguments)?.unwrap_or_else(|| syntax.ident.to_string());
        let protocol = take_attributes(&mut syntax.attrs, "protocol");
        let methods = syntax.items.drain(..).map(|item| match item {
            TraitItem::Fn(method) => Method::read(method),
            other => Err(Error::new_spanned(other, "a grain has only methods: callers can't see constants or types")),
        });
        let methods = methods.collect::<Result<_>>()?;
        Ok(Self { syntax, kind, protocol, methods })
    }
}

fn read_kind(arguments: TokenStream) -> Result<Option<String>> {
    let mut kind = None;
    let parser = syn::meta::parser(|meta| {
        if !meta.path.is_ident("kind") || kind.is_some() {
            return Err(meta.error("the only option of a grain is `kind = \"name\"`"));
        }
        kind = Some(meta.value()?.parse::<LitStr>()?.value());
        Ok(())
    });
    parser.parse2(arguments)?;
    Ok(kind)
}

/// Removes the attributes with this name, and returns them.
fn take_attributes(attributes: &mut Vec<Attribute>, name: &str) -> Vec<Attribute> {
    attributes.extract_if(.., |attribute| attribute.path().is_ident(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::expand;

    fn error(arguments: &str, item: &str) -> String {
        expand(arguments.parse().unwrap(), item.parse().unwrap()).expect_err(item).to_string()
    }

    #[test]
    fn misuse_of_the_trait_is_explained() {
        for (arguments, item, expected) in [
            ("", "impl A for B {}", "belongs on a trait"),
            ("", "trait A<T> { async fn f(&self); }", "can't be generic"),
            ("", "trait A {}", "at least one method"),
            ("", "trait A { type T; }", "only methods"),
            ("name = \"a\"", "trait A { async fn f(&self); }", "the only option"),
        ] {
            assert!(error(arguments, item).contains(expected), "{item}: {}", error(arguments, item));
        }
    }

    #[test]
    fn misuse_of_a_method_is_explained() {
        for (method, expected) in [
            ("fn f(&self);", "must be a plain `async fn`"),
            ("async fn f<T>(&self, t: T);", "can't be generic"),
            ("async fn f(self);", "`&self` or `&mut self`"),
            ("async fn f();", "`&self` or `&mut self`"),
            ("async fn f(&self) {}", "has no body"),
            ("async fn f(&self, name: &str);", "owned type"),
            ("async fn f(&self) -> &str;", "owned type"),
            ("async fn f(&self, name: impl Into<String>);", "owned type"),
            ("async fn f(&self, _: u8);", "needs a plain name"),
            ("async fn f(&self, reply: u8);", "is taken"),
            ("async fn f(&self, to: Reply<u8>);", "return the answer"),
            ("async fn f(&self, n: u8, cx: &mut AContext<Self>);", "right after `self`"),
            ("async fn new(&self);", "is taken"),
            ("async fn activated(&mut self);", "is a hook"),
            ("#[cfg(test)] async fn f(&self);", "same methods"),
            ("#[grain(one_way)] async fn f(&self) -> u8;", "nobody gets its answer"),
            ("#[grain(bare)] async fn f(&self, a: u8, b: u8);", "exactly one argument"),
            ("#[grain(fast)] async fn f(&self);", "expected `one_way` or `bare`"),
        ] {
            let error = error("", &format!("trait A {{ {method} }}"));
            assert!(error.contains(expected), "{method}: {error}");
        }
    }
}
