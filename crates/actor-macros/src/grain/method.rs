//! Reads one method of a grain, and says what is wrong with it.

use quote::format_ident;
use syn::ext::IdentExt as _;
use syn::{
    Attribute, Error, FnArg, GenericArgument, Ident, Pat, PatType, PathArguments, PathSegment, Result, ReturnType,
    Signature, TraitItemFn, Type, parse_quote,
};

use super::take_attributes;

pub(super) struct Method {
    /// As it was written, without the attributes that are meant for us.
    pub(super) syntax: TraitItemFn,
    /// Its `#[protocol(..)]`, which is meant for its variant.
    pub(super) protocol: Vec<Attribute>,
    pub(super) takes_context: bool,
    /// Those that travel.
    pub(super) arguments: Vec<Argument>,
    /// What it returns.
    pub(super) output: Type,
    /// What the caller gets: `output`, without a `Result<_, Failure>` around it.
    pub(super) answer: Type,
    /// Whether `output` has that `Result`.
    pub(super) can_fail: bool,
    pub(super) is_one_way: bool,
    /// Whether its only argument is the whole payload.
    pub(super) is_bare: bool,
}

pub(super) struct Argument {
    pub(super) name: Ident,
    pub(super) rust_type: Type,
    /// Its `#[serde(..)]`, which is meant for its field.
    pub(super) serde: Vec<Attribute>,
}

impl Method {
    pub(super) fn read(mut syntax: TraitItemFn) -> Result<Self> {
        check_name(&syntax.sig.ident)?;
        check_form(&syntax)?;
        let output = match &syntax.sig.output {
            ReturnType::Default => parse_quote!(()),
            ReturnType::Type(_, output) => (**output).clone(),
        };
        let unless_failed = result_parts(&output).filter(|(_, error)| is_named(error, "Failure"));
        let can_fail = unless_failed.is_some();
        let answer = unless_failed.map_or(&output, |(answer, _)| answer).clone();
        check_travels(&answer)?;

        let mut inputs = syntax.sig.inputs.iter_mut().filter_map(typed).peekable();
        let takes_context = inputs.next_if(|input| is_context(&input.ty)).is_some();
        let arguments = inputs.map(Argument::read).collect::<Result<_>>()?;
        let protocol = take_attributes(&mut syntax.attrs, "protocol");
        let options = take_attributes(&mut syntax.attrs, "grain");
        let is_one_way = false;
        let is_bare = false;
        let mut method =
            Self { syntax, protocol, takes_context, arguments, output, answer, can_fail, is_one_way, is_bare };
        options.iter().try_for_each(|options| method.read_options(options))?;
        Ok(method)
    }

    fn read_options(&mut self, options: &Attribute) -> Result<()> {
        options.parse_nested_meta(|meta| {
            if meta.path.is_ident("one_way") {
                self.is_one_way = true;
                if !matches!(&self.answer, Type::Tuple(tuple) if tuple.elems.is_empty()) {
                    return Err(
                        meta.error("a one-way method returns `()` or `Result<(), Failure>`: nobody gets its answer")
                    );
                }
            } else if meta.path.is_ident("bare") {
                self.is_bare = true;
                if self.arguments.len() != 1 || !self.arguments[0].serde.is_empty() {
                    return Err(meta.error("a bare method has exactly one argument, without #[serde(..)]"));
                }
            } else {
                return Err(meta.error("expected `one_way` or `bare`"));
            }
            Ok(())
        })
    }

    pub(super) fn name(&self) -> &Ident {
        &self.syntax.sig.ident
    }

    /// The name of its variant: `pay_interest` becomes `PayInterest`.
    pub(super) fn variant(&self) -> Ident {
        let name = self.name().unraw().to_string();
        let capitalized = name.split('_').flat_map(|word| {
            let mut letters = word.chars();
            letters.next().into_iter().flat_map(char::to_uppercase).chain(letters)
        });
        format_ident!("{}", capitalized.collect::<String>(), span = self.name().span())
    }
}

impl Argument {
    fn read(input: &mut PatType) -> Result<Self> {
        let name = match &*input.pat {
            Pat::Ident(pattern) if pattern.by_ref.is_none() && pattern.subpat.is_none() => pattern.ident.clone(),
            other => {
                return Err(Error::new_spanned(other, "an argument needs a plain name, since it travels under it"));
            }
        };
        if name == "reply" {
            return Err(Error::new_spanned(name, "the name `reply` is taken by the message's field for the answer"));
        }
        if is_context(&input.ty) {
            return Err(Error::new_spanned(input, "the context comes right after `self`"));
        }
        if is_named(&input.ty, "Reply") {
            return Err(Error::new_spanned(input, "a method takes no Reply: return the answer"));
        }
        check_travels(&input.ty)?;
        Ok(Self { name, rust_type: (*input.ty).clone(), serde: take_attributes(&mut input.attrs, "serde") })
    }
}

fn check_name(name: &Ident) -> Result<()> {
    let problem = match name.unraw().to_string().as_str() {
        "new" => "the name `new` is taken by the client's constructor",
        "activated" | "deactivated" => "this is a hook that every grain has: write it in the `impl`, not in the trait",
        name if !name.trim_start_matches('_').starts_with(char::is_alphabetic) => {
            "a method's name starts with a letter"
        }
        _ => return Ok(()),
    };
    Err(Error::new_spanned(name, problem))
}

fn check_form(syntax: &TraitItemFn) -> Result<()> {
    let Signature { asyncness, safety, abi, generics, .. } = &syntax.sig;
    let problem = if asyncness.is_none() || !matches!(safety, syn::Safety::Default) || abi.is_some() {
        "a grain's method must be a plain `async fn`"
    } else if !generics.params.is_empty() || generics.where_clause.is_some() {
        "a grain's method can't be generic: its message has one type"
    } else if syntax.sig.receiver().is_none_or(|receiver| !matches!(receiver.kind, syn::ReceiverKind::Reference(..))) {
        "a grain's method takes `&self` or `&mut self`"
    } else if syntax.default.is_some() {
        "a grain's method has no body in the trait: write it in the `impl`"
    } else if syntax.attrs.iter().any(|attribute| attribute.path().is_ident("cfg")) {
        "a grain has the same methods in every build: put #[cfg] on the whole trait"
    } else {
        return Ok(());
    };
    Err(Error::new_spanned(&syntax.sig, problem))
}

fn check_travels(rust_type: &Type) -> Result<()> {
    match ungrouped(rust_type) {
        Type::Reference(_) | Type::ImplTrait(_) | Type::Ptr(_) => {
            Err(Error::new_spanned(rust_type, "this travels between nodes, so it needs an owned type, such as String"))
        }
        _ => Ok(()),
    }
}

fn typed(input: &mut FnArg) -> Option<&mut PatType> {
    match input {
        FnArg::Typed(typed) => Some(typed),
        FnArg::Receiver(_) => None,
    }
}

/// Whether it is a reference to a type whose name ends in `Context`.
fn is_context(rust_type: &Type) -> bool {
    let Type::Reference(reference) = ungrouped(rust_type) else { return false };
    last_segment(&reference.elem).is_some_and(|segment| segment.ident.to_string().ends_with("Context"))
}

fn is_named(rust_type: &Type, name: &str) -> bool {
    last_segment(rust_type).is_some_and(|segment| segment.ident == name)
}

/// The `T` and the `E` of a type that is written `Result<T, E>`.
pub(super) fn result_parts(rust_type: &Type) -> Option<(&Type, &Type)> {
    let segment = last_segment(rust_type).filter(|segment| segment.ident == "Result")?;
    let PathArguments::AngleBracketed(generics) = &segment.arguments else { return None };
    match generics.args.iter().collect::<Vec<_>>()[..] {
        [GenericArgument::Type(value), GenericArgument::Type(error)] => Some((value, error)),
        _ => None,
    }
}

fn last_segment(rust_type: &Type) -> Option<&PathSegment> {
    let Type::Path(path) = ungrouped(rust_type) else { return None };
    path.path.segments.last()
}

/// Looks through the group in which a `macro_rules` passes on a type.
fn ungrouped(rust_type: &Type) -> &Type {
    if let Type::Group(group) = rust_type { ungrouped(&group.elem) } else { rust_type }
}
