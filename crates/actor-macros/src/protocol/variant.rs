//! The code for one variant of a protocol: its codecs, and its part of each method.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{Error, Field, Fields, GenericArgument, Ident, Member, PathArguments, Result, Type};

use super::options::{Format, Options};
use super::{Parts, codec, codec_of_fields};

/// A variant, with its `Reply` set apart from what travels.
struct Variant<'a> {
    syntax: &'a syn::Variant,
    /// The fields that make up the payload.
    fields: Vec<(Member, &'a Field)>,
    /// The field that is a `Reply<T>`, and `T`.
    reply: Option<(Member, &'a Type)>,
}

/// The payload of a variant as Rust sees it.
struct Shape {
    /// The definition of `rust_type`, if the macro has to make one.
    definition: TokenStream,
    rust_type: TokenStream,
    /// The fields put together as `rust_type`. It serves as an expression and as a pattern.
    value: TokenStream,
}

/// Adds a variant to the code of the protocol with the wire name `protocol`.
pub(super) fn add(parts: &mut Parts, syntax: &syn::Variant, protocol: &str, format: Format) -> Result<()> {
    let options = Options::read(&syntax.attrs)?;
    let ident = &syntax.ident;
    let usual_name = format!("{protocol}.{ident}");
    if options.is_local {
        if options.format.is_some() || options.name.is_some() || options.answer.is_some() {
            return Err(Error::new_spanned(ident, "a local variant does not travel, so it has no format or name"));
        }
        parts.encode.push(quote!(Self::#ident { .. } => Err(__remote::CodecError::Local(#usual_name))));
        return Ok(());
    }
    refuse_unused_serde(syntax)?;
    let variant = Variant::read(syntax)?;
    let format = options.format.unwrap_or(format);
    if format.is_protobuf() && !variant.is_one_value() && !variant.fields.is_empty() {
        return Err(Error::new_spanned(ident, "a protobuf variant holds one prost message, and perhaps a Reply"));
    }
    if variant.reply.is_none() && options.answer.is_some() {
        return Err(Error::new_spanned(ident, "`answer` names the answer of a Reply, and this variant has none"));
    }
    // A protobuf message knows its own name.
    let is_self_named = format.is_protobuf() && variant.is_one_value();
    let name = options.name.or((!is_self_named).then_some(usual_name));
    let usual_answer = name.as_ref().filter(|_| !format.is_protobuf()).map(|name| format!("{name}.Answer"));
    variant.write(parts, format, name.as_deref(), options.answer.or(usual_answer).as_deref());
    Ok(())
}

/// Only the named fields of a payload are handed to serde with their attributes.
fn refuse_unused_serde(syntax: &syn::Variant) -> Result<()> {
    let others = syntax.fields.iter().filter(|field| field.ident.is_none() || answer_type(&field.ty).is_some());
    let mut attributes = syntax.attrs.iter().chain(others.flat_map(|field| &field.attrs));
    let complaint = "in a protocol, `#[serde(..)]` works only on named fields other than the Reply; \
                     to rename a variant, use `#[protocol(name = \"..\")]`";
    match attributes.find(|attribute| attribute.path().is_ident("serde")) {
        Some(attribute) => Err(Error::new_spanned(attribute, complaint)),
        None => Ok(()),
    }
}

impl<'a> Variant<'a> {
    fn read(syntax: &'a syn::Variant) -> Result<Self> {
        let mut variant = Self { syntax, fields: Vec::new(), reply: None };
        for (member, field) in syntax.fields.members().zip(&syntax.fields) {
            match answer_type(&field.ty) {
                Some(_) if variant.reply.is_some() => {
                    return Err(Error::new_spanned(field, "a message has at most one Reply"));
                }
                Some(answer) => variant.reply = Some((member, answer)),
                None => variant.fields.push((member, field)),
            }
        }
        Ok(variant)
    }

    fn is_one_value(&self) -> bool {
        matches!(self.syntax.fields, Fields::Unnamed(_)) && self.fields.len() == 1
    }

    fn bindings(&self) -> Vec<Ident> {
        (0..self.fields.len()).map(|index| format_ident!("__field{index}")).collect()
    }

    /// What leads from the payload to each field that travels.
    fn accessors(&self) -> Vec<TokenStream> {
        let sent = self.fields.iter().enumerate().filter(|(_, (_, field))| !is_skipped(field));
        sent.map(|(index, (member, _))| match (member, Member::from(index)) {
            _ if self.is_one_value() => TokenStream::new(),
            (Member::Named(name), _) => quote!(.#name),
            (Member::Unnamed(_), index) => quote!(.#index),
        })
        .collect()
    }

    fn shape(&self) -> Shape {
        let bindings = self.bindings();
        let types = self.fields.iter().map(|(_, field)| &field.ty);
        if !matches!(self.syntax.fields, Fields::Named(_)) {
            let (rust_type, value) = match self.fields.len() {
                1 => (quote!(#(#types)*), quote!(#(#bindings)*)),
                _ => (quote!((#(#types),*)), quote!((#(#bindings),*))),
            };
            return Shape { definition: TokenStream::new(), rust_type, value };
        }
        let ident = format_ident!("__{}Fields", self.syntax.ident);
        let members: Vec<_> = self.fields.iter().map(|(member, _)| member).collect();
        let attributes = self.fields.iter().map(|(_, field)| {
            let for_serde = field.attrs.iter().filter(|attribute| attribute.path().is_ident("serde"));
            quote!(#(#for_serde)*)
        });
        let definition = quote! {
            #[derive(__remote::__serde::Serialize, __remote::__serde::Deserialize)]
            #[serde(crate = "::quorate_actor::remote::__serde")]
            struct #ident { #(#attributes #members: #types),* }
        };
        Shape { definition, rust_type: quote!(#ident), value: quote!(#ident { #(#members: #bindings),* }) }
    }

    fn write(&self, parts: &mut Parts, format: Format, name: Option<&str>, answer_name: Option<&str>) {
        let ident = &self.syntax.ident;
        let Shape { definition, rust_type, value } = self.shape();
        let payload = format_ident!("__PAYLOAD_{ident}");
        let answer = format_ident!("__ANSWER_{ident}");
        parts.items.extend([definition, codec_of_fields(&payload, &rust_type, format, name, &self.accessors())]);

        let members = self.fields.iter().map(|(member, _)| member);
        let bindings = self.bindings();
        let fields = quote!(#(#members: #bindings,)*);
        let message = match &self.reply {
            None => {
                parts.types.push(quote!(__remote::MessageType::of(&*#payload)));
                parts.encode.push(quote!(Self::#ident { #fields } => __remote::Encoded::new(&*#payload, &#value)));
                quote!(Self::#ident { #fields })
            }
            Some((reply, answer_type)) => {
                parts.items.push(codec(&answer, &quote!(#answer_type), format, answer_name));
                parts.types.push(quote!(__remote::MessageType::of(&*#payload).answered_with(&*#answer)));
                parts.encode.push(quote! {
                    Self::#ident { #fields #reply: __reply } =>
                        Ok(__remote::Encoded::new(&*#payload, &#value)?.awaiting(&*#answer, __reply))
                });
                quote!(Self::#ident { #fields #reply: __incoming.reply(&*#answer) })
            }
        };
        parts.decode.push(quote! {
            if let Some(#value) = __incoming.read(&*#payload)? {
                return Ok(#message);
            }
        });
    }
}

fn is_skipped(field: &Field) -> bool {
    let lists = field.attrs.iter().filter_map(|attribute| attribute.meta.require_list().ok());
    let mut words = lists.filter(|list| list.path.is_ident("serde")).flat_map(|list| list.tokens.clone());
    words.any(|word| matches!(&*word.to_string(), "skip" | "skip_serializing" | "skip_deserializing"))
}

/// The `T` of a field whose type is written `Reply<T>`, with any path before it.
fn answer_type(field: &Type) -> Option<&Type> {
    let path = match field {
        // What a `macro_rules` passes on as a type.
        Type::Group(group) => return answer_type(&group.elem),
        Type::Path(path) => &path.path,
        _ => return None,
    };
    let last = path.segments.last().filter(|segment| segment.ident == "Reply")?;
    let PathArguments::AngleBracketed(arguments) = &last.arguments else { return None };
    match arguments.args.first()? {
        GenericArgument::Type(answer) => Some(answer),
        _ => None,
    }
}
