//! Writes a grain's trait, message type, client, actor and mock.
//!
//! Our own variables start with two underscores, so that no argument of a method hides one.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{Ident, parse_quote};

use super::Grain;
use super::method::{Argument, Method, result_parts};

impl Grain {
    pub(super) fn write(&self) -> TokenStream {
        [self.own_trait(), self.message(), self.client(), self.actor(), self.serving(), self.mock()]
            .into_iter()
            .collect()
    }

    /// The name of one of the generated types.
    fn named(&self, suffix: &str) -> Ident {
        format_ident!("{}{suffix}", self.syntax.ident)
    }

    fn own_trait(&self) -> TokenStream {
        let mut syntax = self.syntax.clone();
        let context = self.named("Context");
        let failure = quote!(::quorate_actor::Failure);
        syntax.colon_token.get_or_insert_default();
        syntax.supertraits.extend::<[syn::TypeParamBound; 3]>([
            parse_quote!(::core::marker::Sized),
            parse_quote!(::core::marker::Send),
            parse_quote!('static),
        ]);
        for Method { syntax: method, output, .. } in &self.methods {
            let mut method = method.clone();
            method.sig.asyncness = None;
            method.sig.output = parse_quote!(-> impl ::core::future::Future<Output = #output> + ::core::marker::Send);
            syntax.items.push(syn::TraitItem::Fn(method));
        }
        for (hook, doc) in [
            (quote!(activated), "Called before the first call, and again on the new state after each restart."),
            (
                quote!(deactivated),
                "Called when the activation stops, also if that is after a failure. It is not called if the member dies.",
            ),
        ] {
            syntax.items.push(parse_quote! {
                #[doc = #doc]
                fn #hook(&mut self, cx: &mut #context<Self>)
                    -> impl ::core::future::Future<Output = ::core::result::Result<(), #failure>> + ::core::marker::Send
                {
                    let _ = cx;
                    ::core::future::ready(::core::result::Result::Ok(()))
                }
            });
        }
        quote!(#syntax)
    }

    fn message(&self) -> TokenStream {
        let visibility = &self.syntax.vis;
        let message = self.named("Message");
        let protocol = &self.protocol;
        let doc = format!("A call of a method of [`{}`].", self.syntax.ident);
        let variants = self.methods.iter().map(Method::variant_definition);
        quote! {
            #[doc = #doc]
            #[derive(::quorate_actor::remote::Protocol)]
            #(#protocol)*
            #[allow(clippy::enum_variant_names, clippy::large_enum_variant, reason = "the variants follow the methods")]
            #visibility enum #message { #(#variants),* }
        }
    }

    fn client(&self) -> TokenStream {
        let visibility = &self.syntax.vis;
        let kind = &self.kind;
        let client = self.named("Client");
        let message = self.named("Message");
        let doc = format!("Calls one [`{}`], wherever it runs. It is cheap to clone.", self.syntax.ident);
        let address = quote!(::quorate_actor::Address<#message>);
        let calls = self.methods.iter().map(|it| it.call(self));
        quote! {
            #[doc = #doc]
            #[derive(Clone, Debug)]
            #visibility struct #client(#address);

            #[allow(dead_code, reason = "a program may use only some of a grain")]
            impl #client {
                /// The name of the grain's kind.
                #visibility const KIND: &'static str = #kind;

                /// The client of the grain with this identity. The first call activates it.
                #visibility fn new(cluster: &::quorate_actor::cluster::Cluster, identity: &str) -> Self {
                    Self(cluster.address(#kind, identity))
                }

                #(#calls)*
            }

            impl ::core::convert::From<#address> for #client {
                fn from(address: #address) -> Self {
                    Self(address)
                }
            }

            impl ::core::convert::From<#client> for #address {
                fn from(client: #client) -> Self {
                    client.0
                }
            }
        }
    }

    fn actor(&self) -> TokenStream {
        let visibility = &self.syntax.vis;
        let kind = &self.kind;
        let name = &self.syntax.ident;
        let actor = self.named("Actor");
        let context = self.named("Context");
        let actor_doc = format!("Runs an implementation of [`{name}`] as an actor.");
        let context_doc = format!("The context of an implementation of [`{name}`].");
        let shared = quote!(::core::marker::Send + ::core::marker::Sync + 'static);
        quote! {
            #[doc = #actor_doc]
            #visibility struct #actor<G>(#[doc = "The implementation."] #visibility G);

            #[doc = #context_doc]
            #visibility type #context<G> = ::quorate_actor::Context<#actor<G>>;

            #[allow(dead_code, reason = "a program may use only some of a grain")]
            impl<G: #name> #actor<G> {
                /// The kind that a member hosts. `produce` makes the state of each activation.
                #visibility fn kind(
                    produce: impl Fn(&::quorate_actor::cluster::Activation) -> G + #shared,
                ) -> ::quorate_actor::cluster::Kind<Self> {
                    ::quorate_actor::cluster::Kind::new(#kind, move |activation| Self(produce(activation)))
                }

                /// The props of a plain actor, which needs no cluster. Its address converts into a client.
                #visibility fn props(produce: impl Fn() -> G + #shared) -> ::quorate_actor::Props<Self> {
                    ::quorate_actor::Props::new(move || Self(produce()))
                }
            }
        }
    }

    fn serving(&self) -> TokenStream {
        let name = &self.syntax.ident;
        let actor = self.named("Actor");
        let message = self.named("Message");
        let outcome = quote!(::core::result::Result<(), ::quorate_actor::Failure>);
        let arms = self.methods.iter().map(|method| {
            let function = method.name();
            let arguments = method.argument_names();
            let context = method.takes_context.then(|| quote!(__cx,));
            let failure = method.can_fail.then(|| quote!(?));
            method.arm(&message, &quote!(<G as #name>::#function(&mut self.0, #context #(#arguments),*).await #failure))
        });
        quote! {
            #[automatically_derived]
            impl<G: #name> ::quorate_actor::Actor for #actor<G> {
                type Message = #message;

                async fn receive(&mut self, __cx: &mut ::quorate_actor::Context<Self>, __call: #message) -> #outcome {
                    match __call { #(#arms)* }
                    ::core::result::Result::Ok(())
                }

                async fn started(&mut self, cx: &mut ::quorate_actor::Context<Self>) -> #outcome {
                    <G as #name>::activated(&mut self.0, cx).await
                }

                async fn stopping(&mut self, cx: &mut ::quorate_actor::Context<Self>) -> #outcome {
                    <G as #name>::deactivated(&mut self.0, cx).await
                }
            }
        }
    }

    fn mock(&self) -> TokenStream {
        let visibility = &self.syntax.vis;
        let mock = self.named("Mock");
        let client = self.named("Client");
        let message = self.named("Message");
        let doc = format!("Stands in for a [`{}`] in tests. A call without a closure fails.", self.syntax.ident);
        let names = self.methods.iter().map(Method::name);
        let closures = self.methods.iter().map(Method::closure);
        let setters = self.methods.iter().map(|method| method.setter(self));
        let arms = self.methods.iter().map(|method| {
            let name = method.name();
            let arguments = method.argument_names();
            let missing = format!("{mock} has no closure for `{name}`");
            let closure = quote!(self.#name.as_mut().ok_or_else(|| ::quorate_actor::Failure::new(#missing))?);
            method.arm(&message, &quote!((#closure)(#(#arguments),*)))
        });
        quote! {
            #[doc = #doc]
            #[derive(Default)]
            #[must_use]
            #[allow(dead_code, clippy::type_complexity, reason = "only tests use it")]
            #visibility struct #mock { #(#names: ::core::option::Option<::std::boxed::Box<dyn #closures>>),* }

            #[allow(dead_code, reason = "only tests use it")]
            impl #mock {
                #(#setters)*

                /// Starts it as a local actor, and returns its client.
                #visibility fn spawn(
                    mut self,
                    system: &::quorate_actor::System,
                ) -> ::core::result::Result<#client, ::quorate_actor::SpawnError> {
                    let handle = move |__call| {
                        match __call { #(#arms)* }
                        ::core::result::Result::Ok(())
                    };
                    ::quorate_actor::cluster::grain::spawn_mock(system, handle).map(#client)
                }
            }
        }
    }
}

impl Method {
    fn argument_names(&self) -> Vec<&Ident> {
        self.arguments.iter().map(|argument| &argument.name).collect()
    }

    fn argument_types(&self) -> Vec<&syn::Type> {
        self.arguments.iter().map(|argument| &argument.rust_type).collect()
    }

    fn docs(&self) -> TokenStream {
        let docs = self.syntax.attrs.iter().filter(|attribute| attribute.path().is_ident("doc"));
        quote!(#(#docs)*)
    }

    fn variant_definition(&self) -> TokenStream {
        let variant = self.variant();
        let protocol = &self.protocol;
        let answer = &self.answer;
        let reply = (!self.is_one_way).then(|| quote!(::quorate_actor::Reply<#answer>)).into_iter();
        let fields = if self.is_bare {
            let types = self.argument_types();
            quote!((#(#types,)* #(#reply)*))
        } else {
            let fields = self.arguments.iter().map(|Argument { name, rust_type, serde }| {
                quote!(#[doc = "The argument of this name."] #(#serde)* #name: #rust_type)
            });
            quote!({ #(#fields,)* #(#[doc = "Where the answer goes."] reply: #reply)* })
        };
        let doc = format!("A call of `{}`.", self.name());
        quote!(#[doc = #doc] #(#protocol)* #variant #fields)
    }

    /// Its variant with all fields. It serves as an expression and as a pattern.
    fn value(&self, message: &Ident) -> TokenStream {
        let variant = self.variant();
        let names = self.argument_names();
        let reply = (!self.is_one_way).then(|| quote!(reply));
        if self.is_bare {
            quote!(#message::#variant(#(#names,)* #reply))
        } else {
            quote!(#message::#variant { #(#names,)* #reply })
        }
    }

    /// The arm of a `match` that answers with the value of `call`.
    fn arm(&self, message: &Ident, call: &TokenStream) -> TokenStream {
        let pattern = self.value(message);
        if self.is_one_way {
            quote!(#pattern => #call,)
        } else {
            quote!(#pattern => reply.finish(::core::result::Result::Ok(#call)),)
        }
    }

    /// The client's method.
    fn call(&self, grain: &Grain) -> TokenStream {
        let value = self.value(&grain.named("Message"));
        let answer = &self.answer;
        let (output, body) = match result_parts(answer) {
            _ if self.is_one_way => (quote!(::quorate_actor::Delivery), quote!(self.0.tell(#value))),
            None => (quote!(::quorate_actor::Ask<#answer>), quote!(self.0.ask(|reply| #value))),
            Some((success, error)) => (
                quote!(::quorate_actor::cluster::grain::Call<#success, #error>),
                quote!(::core::convert::From::from(self.0.ask(|reply| #value))),
            ),
        };
        let docs = self.docs();
        let visibility = &grain.syntax.vis;
        let name = self.name();
        let names = self.argument_names();
        let types = self.argument_types();
        quote!(#docs #visibility fn #name(&self, #(#names: #types),*) -> #output { #body })
    }

    /// The bounds of the closure that stands in for it.
    fn closure(&self) -> TokenStream {
        let types = self.argument_types();
        let answer = &self.answer;
        let is_unit = matches!(answer, syn::Type::Tuple(tuple) if tuple.elems.is_empty());
        let output = (!is_unit).then(|| quote!(-> #answer));
        quote!(::core::ops::FnMut(#(#types),*) #output + ::core::marker::Send + 'static)
    }

    /// The mock's method.
    fn setter(&self, grain: &Grain) -> TokenStream {
        let visibility = &grain.syntax.vis;
        let name = self.name();
        let closure = self.closure();
        let setter = format_ident!("on_{}", name);
        let doc = format!("Sets what a call of `{name}` does.");
        quote! {
            #[doc = #doc]
            #visibility fn #setter(mut self, closure: impl #closure) -> Self {
                self.#name = ::core::option::Option::Some(::std::boxed::Box::new(closure));
                self
            }
        }
    }
}
