//! Which stored fields a type would lose.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use quorate_actor::encoding;
use quorate_actor::persistence::{Change, Durable, Journal, MemoryJournal, Stored};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::persistence::conformance::ZERO;
use crate::persistence::unreadable::Total;
use crate::persistence::versions::Cents;

/// What a build with the type `New` says of this state, in a journal and in the form of a grid's snapshots.
async fn lost_field<Old, New>(old: Old) -> Option<String>
where
    Old: Serialize + DeserializeOwned,
    New: Serialize + DeserializeOwned,
{
    let (_, field) = encoding::decode_stored::<New>(&encoding::encode(&old).unwrap()).unwrap();
    let journal = Arc::new(MemoryJournal::new());
    journal.write("ada", ZERO, 0, Change::Replace(vec![old].to_bytes().unwrap())).await.unwrap();
    let opened = Durable::<Vec<New>>::new(journal).open("ada", ZERO).await;
    match &field {
        Some(field) => assert!(opened.unwrap_err().to_string().contains(&format!("{field:?}"))),
        None => opened.unwrap(),
    }
    field
}

#[tokio::test]
async fn no_shape_of_a_type_hides_a_lost_field() {
    #[derive(Serialize, Deserialize)]
    struct Flattened<T> {
        owner: String,
        #[serde(flatten)]
        rest: T,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged<T> {
        Open(T),
        Closed(Total),
    }

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged<T> {
        Count(u64),
        Open(T),
    }

    #[derive(Serialize, Deserialize)]
    struct Aliased<T> {
        #[serde(default, alias = "total")]
        cents: T,
    }

    async fn check<New: Serialize + DeserializeOwned>(total: u64, expected: Option<&str>) {
        let old = || Total { total };
        let found = [
            lost_field::<_, Flattened<New>>(Flattened { owner: "ada".into(), rest: old() }).await,
            lost_field::<_, Vec<Tagged<New>>>(vec![Tagged::Closed(old()), Tagged::Open(old())]).await,
            lost_field::<_, Untagged<New>>(Untagged::Open(old())).await,
            lost_field::<_, BTreeMap<(u8, u8), New>>(BTreeMap::from([((1, 2), old())])).await,
        ];
        assert_eq!(found.each_ref().map(Option::as_deref), [expected; 4]);
    }

    for total in [0, 500] {
        check::<Cents>(total, Some("total")).await;
        check::<Total>(total, None).await;
        check::<Aliased<u64>>(total, None).await;
        check::<Aliased<serde_json::Value>>(total, None).await;
    }
}

#[tokio::test]
async fn a_field_without_a_value_is_no_loss_whatever_its_namesake_has() {
    let stored = |total: Option<u8>| json!([{"total": 500}, {"cents": 1, "total": total}]);
    assert_eq!(lost_field::<_, (Total, Cents)>(stored(None)).await, None);
    assert_eq!(lost_field::<_, (Total, Cents)>(stored(Some(1))).await.as_deref(), Some("total"));
}

#[tokio::test]
async fn a_type_that_never_reads_its_derived_fields_loses_nothing() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Cached {
        #[serde(skip_deserializing)]
        sum: Option<u8>,
        #[serde(skip_deserializing)]
        rates: BTreeMap<String, u8>,
        #[serde(skip_deserializing, skip_serializing_if = "Vec::is_empty")]
        rows: Vec<BTreeMap<String, u8>>,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Only(Cached),
    }

    #[derive(Serialize, Deserialize)]
    struct Nested {
        all: Vec<Cached>,
        #[serde(skip_deserializing)]
        largest: Option<Cached>,
    }

    let rates = BTreeMap::from([("sum".to_owned(), 1)]);
    let one = Cached { sum: Some(5), rows: Vec::new(), rates };
    assert_eq!(lost_field::<_, Nested>(Nested { all: vec![one.clone()], largest: Some(one) }).await, None);

    let rates = BTreeMap::from([("eur".to_owned(), 1)]);
    let cached = Cached { sum: Some(5), rows: vec![rates.clone()], rates };
    assert_eq!(lost_field::<_, Cached>(cached.clone()).await, None);
    let stored = serde_json::to_value(Tagged::Only(cached)).unwrap();
    assert_eq!(lost_field::<_, Tagged>(stored).await, None);
}

/// A field whose name the errors can give.
#[derive(Serialize, Deserialize)]
struct Holder<T> {
    held: T,
}

/// Makes serde buffer the fields of `T`.
#[derive(Serialize, Deserialize)]
struct Buffered<T> {
    #[serde(flatten)]
    inner: T,
}

async fn lost_in_field<Old: Serialize + DeserializeOwned, New: Serialize + DeserializeOwned>(
    old: Old,
) -> Option<String> {
    lost_field::<_, Holder<New>>(Holder { held: old }).await
}

/// The lost field, which must be the same whether or not serde buffers the value.
async fn lost_anywhere<Old, New>(old: impl Fn() -> Old) -> Option<String>
where
    Old: Serialize + DeserializeOwned,
    New: Serialize + DeserializeOwned,
{
    let direct = lost_in_field::<_, New>(old()).await;
    let buffered = lost_field::<_, Buffered<Holder<New>>>(Buffered { inner: Holder { held: old() } }).await;
    assert_eq!(direct, buffered);
    direct
}

#[tokio::test]
async fn a_namesake_in_a_different_place_hides_no_loss() {
    #[derive(Serialize, Deserialize)]
    struct Derived {
        #[serde(skip_deserializing)]
        total: u64,
    }

    #[derive(Serialize, Deserialize)]
    struct Omitted {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        total: Option<u64>,
    }

    #[derive(Serialize, Deserialize)]
    struct Aliased {
        #[serde(alias = "total")]
        sum: u64,
    }

    #[derive(Serialize, Deserialize)]
    struct Account {
        owner: String,
        #[serde(default)]
        cents: u64,
    }

    let two = || json!([{"owner": "ada", "total": 500}, {"total": 500}]);
    let one = || json!([{"owner": "ada", "total": 500}, {}]);
    let found = [
        lost_anywhere::<_, (Account, Derived)>(two).await,
        lost_anywhere::<_, (Account, Derived)>(one).await,
        lost_anywhere::<_, (Account, Omitted)>(one).await,
        lost_anywhere::<_, (Account, Aliased)>(two).await,
        lost_field::<_, (Cents, Derived)>(json!([{"total": 500}, {}])).await,
    ];
    assert_eq!(found.each_ref().map(Option::as_deref), [Some("total"); 5]);
    assert_eq!(lost_anywhere::<_, (Aliased, Derived)>(|| json!([{"total": 500}, {"total": 500}])).await, None);
}

#[tokio::test]
async fn each_variant_has_its_own_fields() {
    #[derive(Serialize, Deserialize)]
    enum External<T> {
        #[serde(alias = "Open")]
        Active(T),
        #[serde(alias = "Closed")]
        Done(Total),
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type", content = "data")]
    enum Adjacent<T> {
        Open(T),
        Closed(Total),
    }

    let external = || json!([{"Open": {"total": 500}}, {"Closed": {"total": 500}}]);
    let adjacent = || json!([{"type": "Open", "data": {"total": 500}}, {"type": "Closed", "data": {"total": 500}}]);
    assert_eq!(lost_anywhere::<_, Vec<External<Cents>>>(external).await.as_deref(), Some("total"));
    assert_eq!(lost_anywhere::<_, Vec<External<Total>>>(external).await, None);
    assert_eq!(lost_anywhere::<_, Vec<Adjacent<Cents>>>(adjacent).await.as_deref(), Some("total"));
    assert_eq!(lost_anywhere::<_, Vec<Adjacent<Total>>>(adjacent).await, None);
}

#[tokio::test]
async fn a_struct_that_is_no_longer_written_hides_no_loss() {
    #[derive(Serialize, Deserialize)]
    struct Sparse {
        #[serde(skip_serializing_if = "is_zero")]
        limit: Cents,
    }

    fn is_zero(limit: &Cents) -> bool {
        *limit == Cents::default()
    }

    assert_eq!(lost_anywhere::<_, Sparse>(|| json!({"limit": {"total": 500}})).await.as_deref(), Some("total"));
    assert_eq!(lost_anywhere::<_, Sparse>(|| json!({"limit": {"cents": 0}})).await, None);
}

#[tokio::test]
async fn a_type_that_holds_less_loses_its_field() {
    #[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
    enum Plan {
        #[serde(alias = "Trial")]
        Free,
        Paid,
    }

    let lost = [
        lost_in_field::<_, f32>(123_456_789.25).await,
        lost_in_field::<_, f32>((1_u64 << 24) + 1).await,
        lost_in_field::<_, Vec<f64>>([1, u64::MAX]).await,
        lost_in_field::<_, BTreeSet<u8>>([5, 5]).await,
        lost_in_field::<_, HashMap<Plan, u8>>(json!({"Trial": 1, "Free": 2})).await,
    ];
    assert_eq!(lost.each_ref().map(Option::as_deref), [Some("held"); 5]);
    let kept = [
        lost_in_field::<_, f32>(0.5).await,
        lost_in_field::<_, (f32, Total)>((2_097_152.2_f32, json!({"total": 1, "gone": null}))).await,
        lost_in_field::<_, f64>(1_u64 << 40).await,
        lost_in_field::<_, Vec<BTreeSet<u8>>>([[7, 5], [5, 7]]).await,
        lost_in_field::<_, HashMap<Plan, u8>>(json!({"Trial": 1, "Paid": 2})).await,
    ];
    assert_eq!(kept.each_ref().map(Option::as_deref), [None; 5]);
}

#[tokio::test]
async fn a_type_may_drop_what_it_has_read() {
    #[derive(Serialize, Deserialize)]
    struct Tidied {
        #[serde(deserialize_with = "without_zeros")]
        totals: BTreeMap<String, Total>,
        #[serde(skip_serializing)]
        #[expect(dead_code, reason = "it is only read")]
        legacy: Total,
    }

    fn without_zeros<'de, D: serde::Deserializer<'de>>(reader: D) -> Result<BTreeMap<String, Total>, D::Error> {
        let totals = BTreeMap::<String, Total>::deserialize(reader)?;
        Ok(totals.into_iter().filter(|(_, it)| it.total > 0).collect())
    }

    let stored = || json!({"totals": {"ada": {"total": 0}, "bob": {"total": 1}}, "legacy": {"total": 2}});
    assert_eq!(lost_anywhere::<_, Tidied>(stored).await, None);
}

#[tokio::test]
async fn what_a_build_has_written_is_no_loss_to_it() {
    #[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    enum Currency {
        Eur,
        Usd,
    }

    #[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    struct Visit {
        user: String,
        #[serde(skip)]
        connection: u8,
    }

    #[derive(Serialize, Deserialize)]
    struct State {
        #[serde(deserialize_with = "without_zeros")]
        balances: BTreeMap<Currency, serde_json::Value>,
        visits: BTreeSet<Visit>,
    }

    fn without_zeros<'de, D>(reader: D) -> Result<BTreeMap<Currency, serde_json::Value>, D::Error>
    where
        D: serde::Deserializer<'de>,
    {
        let all = BTreeMap::<Currency, serde_json::Value>::deserialize(reader)?;
        Ok(all.into_iter().filter(|(_, it)| it["cents"] != 0).collect())
    }

    let state = || State {
        balances: [(Currency::Eur, json!({"cents": 5})), (Currency::Usd, json!({"cents": 0, "note": "x"}))].into(),
        visits: [1, 2].map(|connection| Visit { user: "ada".into(), connection }).into(),
    };
    assert_eq!(lost_anywhere::<_, State>(state).await, None);
}

#[tokio::test]
async fn a_loss_shows_among_many_aliases_and_any_keys() {
    #[derive(Serialize, Deserialize)]
    struct Aliased {
        #[serde(alias = "total")]
        cents: u64,
    }

    #[derive(Serialize, Deserialize)]
    struct Keyed<T> {
        numbers: BTreeMap<i64, u128>,
        flags: BTreeMap<bool, Box<serde_json::value::RawValue>>,
        last: T,
    }

    let user = |number| if number == 1_500 { json!({"total": 1, "debt": 5}) } else { json!({"total": 1}) };
    let users = BTreeMap::from_iter((0..2_000).map(|number| (format!("u{number}"), user(number))));
    let found = lost_field::<_, Buffered<BTreeMap<String, Aliased>>>(users).await;
    assert_eq!(found.as_deref(), Some("debt"));

    let flags = [(true, serde_json::value::to_raw_value(&json!({"a": 1})).unwrap())].into();
    let keyed = Keyed { numbers: [(-1, u128::MAX)].into(), flags, last: Total { total: 500 } };
    assert_eq!(lost_field::<_, Keyed<Cents>>(keyed).await.as_deref(), Some("total"));
}

#[tokio::test]
async fn a_field_that_has_moved_into_a_struct_is_lost() {
    #[derive(Serialize, Deserialize)]
    struct Account {
        owner: String,
        #[serde(default)]
        balance: Total,
    }

    assert_eq!(lost_anywhere::<_, Account>(|| json!({"owner": "ada", "total": 500})).await.as_deref(), Some("total"));
}
