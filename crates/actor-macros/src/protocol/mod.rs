//! `#[derive(Protocol)]`: one static codec for each payload and each answer, and the three methods that use them.

mod options;
mod variant;

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{Data, DeriveInput, Error, Ident, Result};

use self::options::{Format, Options};

/// The pieces of the generated code.
#[derive(Default)]
struct Parts {
    /// Statics and types that the methods use.
    items: Vec<TokenStream>,
    /// One `MessageType` for each message.
    types: Vec<TokenStream>,
    /// The arms of a `match self`.
    encode: Vec<TokenStream>,
    /// Statements that return the message if the payload is theirs.
    decode: Vec<TokenStream>,
}

pub(crate) fn derive(input: &DeriveInput) -> Result<TokenStream> {
    let ident = &input.ident;
    if !input.generics.params.is_empty() {
        return Err(Error::new_spanned(&input.generics, "a protocol can't be generic: a wire name means one type"));
    }
    let options = Options::read(&input.attrs)?;
    if options.is_local || options.answer.is_some() {
        return Err(Error::new_spanned(ident, "`local` and `answer` belong on a variant"));
    }
    let format = options.format.unwrap_or(Format::MessagePack);
    let mut parts = Parts::default();
    match &input.data {
        Data::Enum(data) => {
            refuse_serde_on_enum(input)?;
            let name = options.name.unwrap_or_else(|| ident.to_string());
            data.variants.iter().try_for_each(|syntax| variant::add(&mut parts, syntax, &name, format))?;
        }
        Data::Struct(_) => {
            let name = options.name.or_else(|| (!format.is_protobuf()).then(|| ident.to_string()));
            add_whole(&mut parts, ident, format, name.as_deref());
        }
        Data::Union(_) => return Err(Error::new_spanned(ident, "a protocol is an enum or a struct")),
    }
    Ok(implementation(ident, parts))
}

/// Serde never sees the enum: each variant is a payload of its own.
fn refuse_serde_on_enum(input: &DeriveInput) -> Result<()> {
    let complaint = "`#[serde(..)]` has no effect on a protocol's enum, since each variant is encoded by itself; \
                     write `#[protocol(name = \"..\")]` to rename the enum or a variant, and put `#[serde(..)]` on \
                     named fields; to have serde encode the whole enum, derive Protocol for a struct that holds it";
    match input.attrs.iter().find(|attribute| attribute.path().is_ident("serde")) {
        Some(attribute) => Err(Error::new_spanned(attribute, complaint)),
        None => Ok(()),
    }
}

/// Adds a type that is its own payload.
fn add_whole(parts: &mut Parts, ident: &Ident, format: Format, name: Option<&str>) {
    let payload = format_ident!("__PAYLOAD");
    parts.items.push(codec(&payload, &quote!(#ident), format, name));
    parts.types.push(quote!(__remote::MessageType::of(&*#payload)));
    parts.encode.push(quote!(__message => __remote::Encoded::new(&*#payload, &__message)));
    parts.decode.push(quote! {
        if let Some(__message) = __incoming.read(&*#payload)? {
            return Ok(__message);
        }
    });
}

/// A static `Codec` for a type that is compared as a whole. Only a protobuf message goes without a name.
fn codec(ident: &Ident, rust_type: &TokenStream, format: Format, name: Option<&str>) -> TokenStream {
    codec_of_fields(ident, rust_type, format, name, &[TokenStream::new()])
}

/// `fields` lead from a value to the parts to compare, such as `.0`.
fn codec_of_fields(
    ident: &Ident,
    rust_type: &TokenStream,
    format: Format,
    name: Option<&str>,
    fields: &[TokenStream],
) -> TokenStream {
    let name = name.map(|name| quote!(__remote::Name::from_static(#name)));
    let protobuf = if name.is_some() { quote!(protobuf_named) } else { quote!(protobuf) };
    let compare = comparison(fields);
    let construction = match format {
        Format::MessagePack => quote!(message_pack(#name).compared_by(#compare)),
        Format::Json => quote!(json(#name).compared_by(#compare)),
        Format::Protobuf => quote!(#protobuf(#name)),
        Format::ExactProtobuf => quote!(#protobuf(#name).exact()),
    };
    quote! {
        #[allow(non_upper_case_globals, reason = "named after a variant")]
        static #ident: ::std::sync::LazyLock<__remote::Codec<#rust_type>> =
            ::std::sync::LazyLock::new(|| __remote::Codec::<#rust_type>::#construction);
    }
}

/// A closure that compares a payload with its copy. Only here, where the types are known, can it use their traits.
fn comparison(fields: &[TokenStream]) -> TokenStream {
    quote! {
        |__value, __copy| {
            use ::quorate_actor::encoding::likeness::{self as __likeness, Fallback as _};
            __likeness::Likeness::Alike #(.max({
                let __pair = __likeness::Pair(&(*__value) #fields, &(*__copy) #fields);
                __pair.likeness(__pair.is_equal(), __pair.as_debug())
            }))*
        }
    }
}

fn implementation(ident: &Ident, Parts { items, types, encode, decode }: Parts) -> TokenStream {
    quote! {
        const _: () = {
            use ::quorate_actor::remote as __remote;

            #(#items)*

            #[automatically_derived]
            impl __remote::Protocol for #ident {
                fn message_types() -> ::std::vec::Vec<__remote::MessageType> {
                    ::std::vec![#(#types),*]
                }

                fn encode(self) -> ::core::result::Result<__remote::Encoded, __remote::CodecError> {
                    match self { #(#encode,)* }
                }

                fn decode(
                    __incoming: &__remote::Incoming<'_>,
                ) -> ::core::result::Result<Self, __remote::CodecError> {
                    #(#decode)*
                    Err(__incoming.unexpected::<Self>())
                }
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use syn::parse_quote;

    use super::derive;

    #[test]
    fn serde_is_refused_on_an_enum_and_left_to_serde_on_a_struct() {
        let error = derive(&parse_quote!(
            #[serde(rename_all = "snake_case")]
            enum A {
                B,
            }
        ))
        .unwrap_err()
        .to_string();
        assert!(error.contains("write `#[protocol(name = "), "{error}");
        derive(&parse_quote!(
            #[serde(default)]
            struct A {
                b: u8,
            }
        ))
        .unwrap();
    }
}
