//! Entries, which are only parsed here. `testing/acceptance/cloud-join` makes the lookups, cut off from all networks.

use super::{Query, syntax};

#[test]
fn values_are_literal_unless_quoted() {
    for (text, value) in [
        ("k=a+b/c%20\\n", "a+b/c%20\\n"),
        (" k =\ta\"b\n", "a\"b"),
        (r#""k"="a=b, c""#, "a=b, c"),
        (r#"k="\"\\\t\xc3\xa9\101\u00e9\U0001F600""#, "\"\\\téAé😀"),
        (r#"k="""#, ""),
    ] {
        assert_eq!(syntax::pairs(text), Ok(vec![("k".to_owned(), value.to_owned())]), "{text}");
    }
}

#[test]
fn errors_name_the_cause_and_no_secret() {
    for (options, cause) in [
        ("aws secret_access_key=S3CRET=", "option 2 of the entry: a value needs double quotes"),
        ("aws tag_value= secret_access_key=S3CRET", "option 2 of the entry: a value needs double quotes"),
        ("aws secret_access_key=a S3CRET", "option 3 of the entry: it must be key=value"),
        ("aws secret_access_key=\"S3CRET", "not closed"),
        (r#"aws secret_access_key="S3CRET\q""#, "escape"),
        ("aws S3CRET=a S3CRET=b", "repeats"),
        ("aws tag_name=a tag_value=b", "needs tag_key"),
        ("aws tag_key=a secret_access_key=S3CRET", "needs both"),
        ("aws tag_key=a region=a.test/", "region"),
        ("aws tag_key=a endpoint=https://a:S3CRET@a.test", "password"),
        ("aws tag_key=a endpoint=a.test?S3CRET", "query"),
        ("aws tag_key=a endpoint=a.test:99999", "endpoint"),
        ("aws tag_key=a endpoint=ftp://a.test", "http://"),
        ("gce", "needs tag_value"),
        ("gce tag_value=a zone_pattern=(", "zone_pattern"),
        ("azure tag_name=a tag_value=b resource_group=c", "either"),
        ("k8s host_network=yes", "true or false"),
        ("digitalocean api_token=S3CRET", "provider must be"),
    ] {
        let error = Query::parse(&format!("provider={options}")).unwrap_err();
        assert!(error.contains(cause) && !error.contains("S3CRET"), "{options}: {error}");
    }
}

#[test]
fn only_the_values_of_plain_options_are_shown() {
    let text = r#"provider=aws tag_key="a b" access_key_id=I secret_access_key = "S T" sesion_token=U V1=W service=x"#;
    let query = Query::parse(text).unwrap();
    let hidden = "access_key_id=hidden secret_access_key=hidden sesion_token=hidden hidden=hidden";
    assert_eq!(format!("{query:?}"), format!(r#"provider=aws tag_key="a b" {hidden} service=x"#));
    assert_eq!(
        query.problems(),
        [
            "service must be ec2 or ecs",
            "option 5 (sesion_token) is unknown, or unused with the others",
            "option 6 (hidden) is unknown, or unused with the others"
        ]
    );
}
