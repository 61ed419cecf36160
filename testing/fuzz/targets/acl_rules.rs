//! The rules of ACL policies. An error lies within the text, and decisions agree with each other.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_acl::{Access, Authorizer, DefaultPolicy, Resource, TEXT_BYTES_MAX, parse};

fuzz_target!(|text: &str| {
    match parse(text) {
        Err(error) => assert!((1..=text.split('\n').count()).contains(&error.place.line)),
        Ok(parsed) => {
            let token = Authorizer::new([&parsed.rules], DefaultPolicy::Deny);
            let merged = token.to_text();
            if merged.len() <= TEXT_BYTES_MAX {
                assert_eq!(Authorizer::new([&parse(&merged).unwrap().rules], DefaultPolicy::Deny).to_text(), merged);
            }
            for name in text.split('"') {
                let allows = |access| token.allows(Resource::Key, access, name);
                assert!(allows(Access::Read) || !allows(Access::Write));
                assert!(allows(Access::Write) || !token.allows_all_under(Resource::Key, Access::Write, name));
            }
        }
    }
});
