//! The CA of services. It also signs for Consul's agents, which replace any certificate from a different CA at once.

mod auto_config;
mod ca;
mod sign;

use crate::serve::method::{Method, methods};

pub(crate) const METHODS: &[Method] = methods! {
    "ConnectCA.Roots" [] => ca::roots,
    "ConnectCA.ConfigurationGet" [] => ca::configuration,
    "ConnectCA.ConfigurationSet" ["Config"] => ca::configure,
    "ConnectCA.Sign" ["CSR"] => sign::sign,
    "AutoEncrypt.Sign" ["CSR"] => sign::auto_encrypt,
    "AutoConfig.InitialConfiguration" [whole] => auto_config::introduce,
};
