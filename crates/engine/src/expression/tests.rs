use proptest::prelude::*;

use super::*;

fn document() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i32>().prop_map(Value::from),
        (-1_000_000i32..1_000_000).prop_map(|n| Value::from(f64::from(n) / 64.0)),
        any::<String>().prop_map(|text| Value::from(text.replace('\0', ""))),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            proptest::collection::btree_map("[a-c]{1,2}", inner, 0..4).prop_map(|map| map.into_iter().collect()),
        ]
    })
}

/// Equal, where 5 and 5.0 are one number.
fn same(one: &Value, two: &Value) -> bool {
    match (one, two) {
        (Value::Number(one), Value::Number(two)) => one.as_f64() == two.as_f64(),
        (Value::Array(one), Value::Array(two)) => {
            one.len() == two.len() && one.iter().zip(two).all(|(one, two)| same(one, two))
        }
        (Value::Object(one), Value::Object(two)) => {
            one.len() == two.len()
                && one.iter().all(|(name, value)| two.get(name).is_some_and(|other| same(value, other)))
        }
        (one, two) => one == two,
    }
}

proptest! {
    #[test]
    fn a_document_survives_the_library(document in document()) {
        let text = document.to_string();
        let read = read(text.as_bytes()).unwrap();
        let written = write(&read, Bounds::default()).unwrap();
        let again: Value = serde_json::from_slice(&written).unwrap();
        prop_assert!(same(&again, &document), "{} became {}", document, again);
    }
}

async fn eval(source: &str, input: &str) -> Result<String, String> {
    let result = Expression::compile(source).unwrap();
    let result = result.json(Bytes::copy_from_slice(input.as_bytes()), Variables::default(), Bounds::default()).await;
    result.map(|bytes| String::from_utf8(bytes.to_vec()).unwrap()).map_err(|error| error.to_string())
}

#[tokio::test]
async fn results_are_json() {
    for (source, input, expected) in [
        ("$", r#"{"b":1.50,"a":[1e3,true,null,"é\n"]}"#, r#"{"b":1.5,"a":[1000,true,null,"é\n"]}"#),
        ("nothing", "{}", "null"),
        ("{\"x\": nothing, \"y\": 1}", "{}", r#"{"y":1}"#),
        ("[]", "{}", "[]"),
        ("a.b", r#"{"a":[{"b":1},{"b":2}]}"#, "[1,2]"),
        ("1/3", "{}", "0.3333333333333333"),
        ("1e21 * 10", "{}", "1e22"),
        ("9007199254740992 * 1024", "{}", "9223372036854776000"),
        ("-0", "{}", "0"),
        ("$sum", "{}", "\"\""),
        ("$", "7", "7"),
    ] {
        assert_eq!(eval(source, input).await.as_deref(), Ok(expected), "{source}");
    }
}

#[tokio::test]
async fn variables_are_bound() {
    let expression = Expression::compile("[$topic, $headers.\"X-A\", $nothing, $eventType]").unwrap();
    let variables = Variables::default()
        .with("topic", "t")
        .with("headers", serde_json::json!({"X-A": "1"}))
        .with("eventType", Value::Null);
    let result = expression.json(Bytes::from_static(b"{}"), variables, Bounds::default()).await.unwrap();
    assert_eq!(result, r#"["t","1",null]"#);
}

/// conformance 98
#[tokio::test]
async fn transform_limits() {
    let endless = eval("($f := function(){$f()}; $f())", "{}").await;
    assert!(endless.as_ref().unwrap_err().contains("100ms"), "{endless:?}");
    let deep = eval("($f := function($n){1 + $f($n + 1)}; $f(0))", "{}").await;
    assert!(deep.as_ref().unwrap_err().contains("100 levels"), "{deep:?}");
    let bounds = Bounds { result_bytes_max: 1000, ..Bounds::default() };
    let large = Expression::compile("$pad(\"\", 1000, \"x\")").unwrap();
    let large = large.json(Bytes::from_static(b"{}"), Variables::default(), bounds).await;
    assert!(large.as_ref().unwrap_err().to_string().contains("at most 1000 bytes"), "{large:?}");
    let nested = eval("$reduce([1..200], function($a, $b){[[$a]]}, 0)", "{}").await;
    assert!(nested.as_ref().unwrap_err().contains("deeper than 100 levels"), "{nested:?}");
    let many = eval("[1..5000000]", "{}").await;
    assert!(many.is_err(), "{many:?}");
    for number in ["12345678901234567890", "0.12345678901234567890123", "1e400"] {
        let changed = eval("$.n", &format!(r#"{{"n":1,"other":[{number}]}}"#)).await;
        assert!(changed.as_ref().unwrap_err().contains(number), "{changed:?}");
    }
}

/// As on a machine that gives the first try no processor.
#[tokio::test]
async fn an_evaluation_that_was_held_up_is_tried_again() {
    let now: u64 = eval("$millis()", "{}").await.unwrap().parse().unwrap();
    let slow_at_first = format!("($f := function(){{$millis() > {} ? 'key' : $f()}}; $f())", now + 150);
    assert_eq!(eval(&slow_at_first, "{}").await.as_deref(), Ok("\"key\""));
}

/// The width may come from a message, and a call of a built-in function cannot be interrupted.
#[tokio::test]
async fn width_of_pad_is_bounded() {
    for source in ["$length($pad(name, width))", "name ~> $pad(width)", "$pad(name, -width)"] {
        let wide = eval(source, r#"{"name":"x","width":1000000000000}"#).await;
        assert!(wide.as_ref().is_err_and(|error| error.contains("at most 1000000")), "{source}: {wide:?}");
    }
    for (source, expected) in [
        ("$pad('x', 3)", r#""x  ""#),
        ("$pad('x', -3, 'ab')", r#""abx""#),
        ("'x' ~> $pad(2, '#')", r##""x#""##),
        ("$map(['x', 'y'], function($v){$pad($v, 2, '.')})", r#"["x.","y."]"#),
        ("$pad(missing, 3)", "null"),
    ] {
        assert_eq!(eval(source, "{}").await.as_deref(), Ok(expected), "{source}");
    }
}

#[tokio::test]
async fn random_numbers_differ_and_are_below_one() {
    let result = eval("[$random() != $random(), $random() >= 0, $random() < 1]", "{}").await;
    assert_eq!(result.as_deref(), Ok("[true,true,true]"));
}

/// case D23
#[tokio::test]
async fn a_result_with_nul_is_an_error() {
    let result = eval("$decodeUrlComponent(\"%00\")", "{}").await;
    assert!(result.as_ref().unwrap_err().contains("U+0000"), "{result:?}");
}

#[tokio::test]
async fn attributes_are_scalars() {
    for (source, expected) in [
        ("a", Some("x")),
        ("n", Some("12.5")),
        ("b", Some("true")),
        ("blank", None),
        ("o", None),
        ("l", None),
        ("missing", None),
        ("$split(a2, \"-\")[0]", Some("p")),
    ] {
        let body = Bytes::from_static(br#"{"a":"x","n":12.5,"b":true,"blank":" ","o":{},"l":[1,2],"a2":"p-q"}"#);
        let value = Expression::compile(source).unwrap().attribute(body, Bounds::default()).await.unwrap();
        assert_eq!(value.as_deref(), expected, "{source}");
    }
    let error =
        Expression::compile("$error(\"no\")").unwrap().attribute(Bytes::from_static(b"{}"), Bounds::default()).await;
    assert!(error.is_err());
}

#[test]
fn what_does_not_compile_is_told() {
    assert!(Expression::compile("a.(").is_err());
    let deep = format!("{}1{}", "(".repeat(8_000), ")".repeat(8_000));
    assert!(Expression::compile(&deep).is_err(), "no expression overflows the stack of who checks it");
}

#[tokio::test]
async fn an_endless_expression_holds_nobody_else() {
    let endless = Expression::compile("($f := function(){$f()}; $f())").unwrap();
    let waiting: Vec<_> = (0..8)
        .map(|_| {
            let endless = endless.clone();
            tokio::spawn(async move {
                endless.json(Bytes::from_static(b"{}"), Variables::default(), Bounds::default()).await
            })
        })
        .collect();
    assert_eq!(eval("1 + 1", "{}").await.as_deref(), Ok("2"));
    assert!(waiting.iter().any(|task| !task.is_finished()), "the endless ones are still at it");
}
