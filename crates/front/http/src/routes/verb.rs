//! One method of a route: who may use it, what it takes, and what answers it.

use hyper::Method;

use super::{Action, Needs};
use crate::query::declared::Group::{Blocking, Consistency, Datacenter, Discovery};
use crate::query::declared::{Group, Parameter, Takes};

/// A pattern with its methods.
pub(super) type Entry = (&'static str, &'static [Verb]);

/// The declaration of one method of a route.
pub(crate) struct Verb {
    pub(crate) method: Method,
    pub(crate) needs: Needs,
    pub(crate) takes: Takes,
    pub(crate) action: Action,
}

pub(super) const fn get(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::GET, needs, takes: Takes::NOTHING, action }
}

pub(super) const fn put(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::PUT, needs, takes: Takes::NOTHING, action }
}

pub(super) const fn post(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::POST, needs, takes: Takes::NOTHING, action }
}

pub(super) const fn delete(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::DELETE, needs, takes: Takes::NOTHING, action }
}

impl Verb {
    /// Takes these parameters of its own.
    pub(super) const fn with(mut self, own: &'static [Parameter]) -> Self {
        self.takes.own = own;
        self
    }

    /// Takes a body.
    pub(super) const fn body(mut self) -> Self {
        self.takes.body = true;
        self
    }

    /// A read that refuses these options instead of passing them over.
    pub(super) const fn refusing(mut self, names: &'static [&'static str]) -> Self {
        self.takes.refuses = names;
        self
    }

    /// Takes these groups of parameters.
    pub(super) const fn sharing(mut self, groups: &'static [Group]) -> Self {
        self.takes.groups = groups;
        self
    }

    /// Takes `dc`.
    pub(super) const fn in_datacenter(self) -> Self {
        self.sharing(&[Datacenter])
    }

    /// A read that takes `dc` and a consistency mode.
    pub(super) const fn reading(self) -> Self {
        self.sharing(&[Datacenter, Consistency])
    }

    /// A read that takes `dc` and a consistency mode, and can wait for a change.
    pub(super) const fn blocking(self) -> Self {
        self.sharing(&[Datacenter, Consistency, Blocking])
    }

    /// A blocking read of the catalog.
    pub(super) const fn discovering(self) -> Self {
        self.sharing(&[Datacenter, Consistency, Blocking, Discovery])
    }
}
