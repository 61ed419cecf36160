//! Where a service of AWS is; pure.

use crate::local::Environment;
use crate::origin::base_url;

/// For each partition but the usual one: how its regions start, its domain, and its domain for dual-stack endpoints.
const PARTITIONS: [(&str, &str, &str); 6] = [
    ("cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"),
    ("eusc-", "amazonaws.eu", "api.amazonwebservices.eu"),
    ("us-iso-", "c2s.ic.gov", "api.aws.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov", "api.aws.scloud"),
    ("eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"),
    ("us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"),
];

/// Which of a region's endpoints is wanted.
#[derive(Clone, Copy)]
pub(super) struct Variant {
    pub(super) is_fips: bool,
    pub(super) is_dual_stack: bool,
}

/// The endpoint that the SDKs' variables name for a service such as `ec2`, without a final slash.
pub fn custom_endpoint(environment: &Environment, service: &str) -> Option<String> {
    let own = environment.get(&format!("AWS_ENDPOINT_URL_{}", service.to_ascii_uppercase()));
    own.or(environment.get("AWS_ENDPOINT_URL")).map(base_url)
}

pub(super) fn regional_endpoint(service: &str, region: &str, variant: Variant) -> String {
    let partition = PARTITIONS.into_iter().find(|(start, ..)| region.starts_with(start));
    let (_, domain, dual_stack_domain) = partition.unwrap_or(("", "amazonaws.com", "api.aws"));
    // In GovCloud, the usual endpoints of these two are those for FIPS.
    let is_always_fips = region.starts_with("us-gov-") && matches!(service, "ec2" | "sts") && !variant.is_dual_stack;
    let fips = if variant.is_fips && !is_always_fips { "-fips" } else { "" };
    match (variant.is_dual_stack, service) {
        (false, _) => format!("https://{service}{fips}.{region}.{domain}"),
        (true, "s3") => format!("https://s3{fips}.dualstack.{region}.{domain}"),
        (true, _) => format!("https://{service}{fips}.{region}.{dual_stack_domain}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names are those that botocore resolves.
    #[test]
    fn an_endpoint_follows_the_partition_and_the_variant() {
        for (service, region, is_fips, is_dual_stack, host) in [
            ("ec2", "eu-west-1", false, false, "ec2.eu-west-1.amazonaws.com"),
            ("ec2", "us-east-1", false, true, "ec2.us-east-1.api.aws"),
            ("sts", "us-east-1", true, false, "sts-fips.us-east-1.amazonaws.com"),
            ("s3", "us-east-1", true, true, "s3-fips.dualstack.us-east-1.amazonaws.com"),
            ("ec2", "us-gov-west-1", true, false, "ec2.us-gov-west-1.amazonaws.com"),
            ("ecs", "us-gov-west-1", true, false, "ecs-fips.us-gov-west-1.amazonaws.com"),
            ("sts", "us-gov-west-1", true, true, "sts-fips.us-gov-west-1.api.aws"),
            ("ec2", "cn-north-1", false, false, "ec2.cn-north-1.amazonaws.com.cn"),
            ("ecs", "cn-north-1", false, true, "ecs.cn-north-1.api.amazonwebservices.com.cn"),
            ("ec2", "eusc-de-east-1", false, false, "ec2.eusc-de-east-1.amazonaws.eu"),
            ("ec2", "us-iso-east-1", false, false, "ec2.us-iso-east-1.c2s.ic.gov"),
            ("s3", "us-isob-east-1", false, false, "s3.us-isob-east-1.sc2s.sgov.gov"),
            ("sts", "eu-isoe-west-1", false, false, "sts.eu-isoe-west-1.cloud.adc-e.uk"),
            ("ecs", "us-isof-south-1", true, false, "ecs-fips.us-isof-south-1.csp.hci.ic.gov"),
        ] {
            let url = regional_endpoint(service, region, Variant { is_fips, is_dual_stack });
            assert_eq!(url, format!("https://{host}"));
        }
    }

    #[test]
    fn a_custom_endpoint_is_for_its_service() {
        let environment = Environment::of(&[("AWS_ENDPOINT_URL_STS", "sts.test/")]);
        assert_eq!(custom_endpoint(&environment, "sts").as_deref(), Some("https://sts.test"));
        assert_eq!(custom_endpoint(&environment, "ec2"), None);
    }
}
