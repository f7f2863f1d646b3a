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
        let read = read(text.as_bytes(), u64::MAX).unwrap();
        let written = write(&read.value, &read.numbers, Bounds::default()).unwrap();
        let again: Value = serde_json::from_slice(&written).unwrap();
        prop_assert!(same(&again, &document), "{} became {}", document, again);
    }
}

/// The default bounds, with time for an unoptimised build.
fn patient() -> Bounds {
    Bounds { timeout: Duration::from_secs(60), ..Bounds::default() }
}

async fn eval(source: &str, input: &str) -> Result<String, String> {
    eval_within(patient(), source, input).await
}

async fn eval_within(bounds: Bounds, source: &str, input: &str) -> Result<String, String> {
    let result = Expression::compile(source).unwrap();
    let result = result.json(Bytes::copy_from_slice(input.as_bytes()), Variables::default(), bounds).await;
    result.map(|bytes| String::from_utf8(bytes.to_vec()).unwrap()).map_err(|error| error.to_string())
}

#[tokio::test]
async fn an_expression_without_a_result_fails() {
    let input = r#"{"data":{"empty":null,"text":"a"},"items":[{"price":1},{"price":2}],"none":[]}"#;
    let mut passed = Vec::new();
    for source in [
        "nothing",
        "data.object",
        "data.object.id",
        "data.empty.id",
        "data.text.id",
        "$.data.object",
        "$$.nothing",
        "$nothing",
        "$nothing.id",
        "items[5]",
        "items[5].price",
        "items[price > 9]",
        "items.nothing",
        "items[0].nothing",
        "none[0]",
        "none.id",
        "nothing[0]",
        "nothing.*",
        "**.nothing",
        "nothing.{'id': id}",
        "items[price > 9].{'price': price}",
        "data.text = 'b' ? data",
        "$lookup(data, 'object')",
        "$map(nothing, function($it) { $it })",
        "$filter(items, function($it) { $it.price > 9 })",
        "$merge(nothing)",
        "$uppercase(nothing)",
        "$string(nothing)",
        "$number(nothing)",
        "$eval(nothing)",
        "nothing + 1",
        "nothing ~> |$|{'a': 1}|",
        "($it := data.object; $it)",
        "()",
    ] {
        let result = eval(source, input).await;
        if result != Err(NO_RESULT.to_owned()) {
            passed.push(format!("{source}: {result:?}"));
        }
    }
    assert!(passed.is_empty(), "{passed:#?}");
}

#[tokio::test]
async fn results_are_json() {
    for (source, input, expected) in [
        ("$", r#"{"b":1.50,"a":[1e3,true,null,"é\n"]}"#, r#"{"b":1.5,"a":[1000,true,null,"é\n"]}"#),
        ("$exists(x) ? x : null", "{}", "null"),
        ("x", r#"{"x":null}"#, "null"),
        ("{\"x\": nothing, \"y\": 1}", "{}", r#"{"y":1}"#),
        ("[]", "{}", "[]"),
        ("a.b", r#"{"a":[{"b":1},{"b":2}]}"#, "[1,2]"),
        ("1/3", "{}", "0.3333333333333333"),
        ("1e21 * 10", "{}", "10000000000000000000000"),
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
    let result = expression.json(Bytes::from_static(b"{}"), variables, patient()).await.unwrap();
    assert_eq!(result, r#"["t","1",null]"#);
}

/// conformance 98
#[tokio::test]
async fn transform_limits() {
    let endless = eval_within(Bounds::default(), "($f := function(){$f()}; $f())", "{}").await;
    assert!(endless.as_ref().unwrap_err().contains("100ms"), "{endless:?}");
    let deep = eval("($f := function($n){1 + $f($n + 1)}; $f(0))", "{}").await;
    assert!(deep.as_ref().unwrap_err().contains("100 levels"), "{deep:?}");
    let bounds = Bounds { result_bytes_max: 1000, ..patient() };
    let large = Expression::compile("$pad(\"\", 1000, \"x\")").unwrap();
    let large = large.json(Bytes::from_static(b"{}"), Variables::default(), bounds).await;
    assert!(large.as_ref().unwrap_err().to_string().contains("at most 1000 bytes"), "{large:?}");
    let nested = eval("$reduce([1..200], function($a, $b){[[$a]]}, 0)", "{}").await;
    assert!(nested.as_ref().unwrap_err().contains("deeper than 100 levels"), "{nested:?}");
    let many = eval_within(Bounds::default(), "[1..5000000]", "{}").await;
    assert!(many.is_err(), "{many:?}");
}

/// `$holdUp(MILLISECONDS)` takes time but no processor, like a thread that waits for its turn on a busy machine.
pub(super) fn hold_up(arguments: &[JValue]) -> Result<JValue, EvaluatorError> {
    std::thread::sleep(Duration::from_secs_f64(arguments[0].as_f64().unwrap() / 1000.0));
    Ok(JValue::Null)
}

#[tokio::test]
async fn an_evaluation_that_is_held_up_in_every_try_has_its_result() {
    let held_up = |result| Expression::compile(&format!("($holdUp(150); {result})")).unwrap();
    let (key, condition, input) = (held_up("$lowercase('KEY')"), held_up("$not(false)"), Bytes::from_static(b"{}"));
    let (conditions, bounds) = ([&condition], Bounds::default());
    let began = std::time::Instant::now();
    let results = tokio::join!(
        key.attribute(input.clone(), bounds),
        key.json(input.clone(), Variables::default(), bounds),
        first_true(&conditions, Ok(Some(input)), Variables::default(), bounds),
    );
    assert_eq!(results, (Ok(Some("key".to_owned())), Ok(Bytes::from("\"key\"")), Ok(Some(0))));
    assert!(began.elapsed() >= Duration::from_millis(300), "the library has not ended the first try");
}

#[test]
fn waiting_for_a_thread_does_not_count() {
    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).enable_time().build().unwrap();
    runtime.spawn_blocking(|| std::thread::sleep(Duration::from_secs(1)));
    assert_eq!(runtime.block_on(eval_within(Bounds::default(), "1 + 1", "{}")).as_deref(), Ok("2"));
}

#[tokio::test]
async fn an_endless_expression_ends_although_it_is_held_up() {
    let endless = eval_within(Bounds::default(), "($holdUp(150); $f := function(){$f()}; $f())", "{}").await;
    assert!(endless.as_ref().unwrap_err().contains("100ms"), "{endless:?}");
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
        ("$exists($pad(missing, 3))", "false"),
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
        let value = Expression::compile(source).unwrap().attribute(body, patient()).await.unwrap();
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

/// With the memory of a worker that has 3 MiB for inputs and about 1 MiB for a string.
fn in_small_worker(source: &str, input: &str) -> Result<JValue, EvaluationError> {
    let bounds = Bounds { memory: MemoryLimit(25 << 20), timeout: Duration::from_secs(60), ..Bounds::default() };
    let program = Expression::compile(source).unwrap().program;
    evaluate_on(
        &program,
        &read(input.as_bytes(), bounds.memory.input_max())?,
        &Variables::default(),
        bounds,
        CancelToken::new(),
    )
}

#[test]
fn an_input_is_bounded_by_its_parsed_size() {
    let objects = |count| format!("[{}]", vec![r#"{"a":1}"#; count].join(","));
    assert_eq!(in_small_worker("$count($)", &objects(10_000)), Ok(JValue::Number(10_000.0)));
    let error = in_small_worker("$count($)", &objects(20_000)).unwrap_err();
    assert!(error.is_too_large() && error.to_string().contains("input would take more than 3 MiB"), "{error}");
    assert!(in_small_worker("1", &format!("[{:?}]", "x".repeat(1 << 20))).is_ok(), "a larger text with fewer values");
}

#[test]
fn a_string_that_is_too_long_is_never_made() {
    let input = serde_json::json!({"text": "x".repeat(3_000), "items": vec!["y"; 3_000]}).to_string();
    for source in [
        "$reduce([1..24], function($s, $n){ $s & $s }, 'x')",
        "($f := function($s, $n){ $n = 0 ? $s : $f($s & '-' & $s, $n - 1) }; $f('x', 24))",
        "($t := text; '' & items.$t)",
        "$join(items, text)",
        "items.$$.text ~> $join()",
        "$replace(text, 'x', text)",
        "text.$replace(/./, $)",
        "$string(items.$$)",
        "items.$$ ~> $string()",
        "items.$$ ~> $string",
        "{'all': items.$$}.$string()",
        "'' & items.$$",
    ] {
        let error = in_small_worker(source, &input).err().unwrap_or_else(|| panic!("{source} has a result"));
        assert!(error.is_too_large() && error.to_string().contains("a string would have"), "{source}: {error}");
    }
    for source in ["$replace(text, 'none', text)", "$replace(text, /z/, text)", "$replace(text, 'x', text, 2)"] {
        assert!(in_small_worker(source, &input).is_ok(), "{source}");
    }
}

#[test]
fn checked_strings_are_those_of_the_library() {
    let input = r#"{"s":"a-b","l":["x","y"],"n":1.5,"o":{"k":[null]},"ll":[{"l":["p","q"]},{"l":"r"}]}"#;
    for source in [
        "($x := 1; s & n & o & missing & null & true & l & $sum & $x)",
        "($x := 1; missing & missing)",
        "($x := '-'; ll.{s & $x: l[0] & $x}[$x & '' = '-'])",
        "$reduce(l, function($a, $b){ $a & '/' & $b })",
        "[$join(l), $join(l, ', '), $join(s), $join([]), $join(missing), l ~> $join('+'), ll.$join(l, '.')]",
        "[$replace(s, '-', '+'), s.$replace('a', 'c'), $replace(missing, 'a', 'b'), s ~> $replace(/(a)-/, '$1$1')]",
        "[$replace(s, /[ab]/, function($m){ $uppercase($m.match) }, 1), $map(l, $replace(?, 'x', 'z'))]",
        "($join := function($a){ 'own' }; $join(l))",
        "[$string(o), $string(o, true), $string(n), $string(missing), $string(null), $string(o.k[0]), $string($sum)]",
        "[$string(), n.$string(), ll.l.$string(), missing.$string(), o.k.$string(), $string(ll.l), $string(s[])]",
        "[o ~> $string, o ~> $string(true), missing ~> $string(), ($count ~> $string)(l), ($string ~> $length)(l)]",
        "[$map([1, 2], $string), $map([1, 2], $string(?)), ll.l.$string(%.l), ll.$string($$.n & l)]",
        "($string := function($a){ 'own' }; [$string(), $string(1)])",
        "$string(1, 2)",
        "$join([1, 2])",
        "$replace(s, '', 'x')",
    ] {
        let ast = jsonata_core::parser::parse(source).unwrap();
        let expected = Evaluator::new().evaluate(&ast, &read(input.as_bytes(), u64::MAX).unwrap().value);
        assert_eq!(in_small_worker(source, input).ok(), expected.ok(), "{source}");
    }
}

/// No process fits into this limit, so the evaluation is ended as soon as it counts as a long one.
#[cfg(target_os = "linux")]
#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "the memory in use is known only on Linux")]
async fn an_evaluation_ends_when_the_memory_is_full() {
    let bounds = Bounds { memory: MemoryLimit(1), timeout: Duration::from_secs(20), ..Bounds::default() };
    let endless = Expression::compile("($f := function(){$f()}; $f())").unwrap();
    let error = endless.json(Bytes::from_static(b"{}"), Variables::default(), bounds).await.unwrap_err();
    assert!(error.to_string().contains("ran out of memory") && !error.is_too_large(), "{error}");
}

/// An outcome written earlier would reset the crashes of a message whose evaluation then ends the process.
#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "the memory in use is known only on Linux")]
async fn a_caller_waits_until_its_evaluation_has_ended() {
    let expression = Expression::compile("1").unwrap();
    let slots = expression.slots.available_permits();
    let bounds = Bounds { memory: MemoryLimit(1), ..Bounds::default() };
    let result: Result<(), _> = expression
        .run(0, bounds, |_, cancel| {
            while !cancel.is_cancelled() {
                std::hint::spin_loop();
            }
            Err(EvaluationError::new("late"))
        })
        .await;
    assert_eq!((result, expression.slots.available_permits()), (Err(EvaluationError::new("late")), slots));
}

#[tokio::test]
async fn text_is_wrapped_with_all_its_digits() {
    const PAYLOAD: &str = r#"{"id": 12345678901234567890, "price": 1.10}"#;
    let run = async |source: &str, input: &'static str| {
        let expression = Expression::compile(source).unwrap().with_text_input(true);
        let bounds = Bounds { timeout: Duration::from_secs(10), ..Bounds::default() };
        expression.json(Bytes::from(input), Variables::default(), bounds).await
    };
    assert_eq!(run("{'data': $rawJson($)}", PAYLOAD).await.unwrap(), format!(r#"{{"data":{PAYLOAD}}}"#));
    assert_eq!(run("$", PAYLOAD).await.unwrap(), Value::from(PAYLOAD).to_string());
    assert_eq!(run("[$rawJson($)]", "[]").await.unwrap(), "[[]]");
    assert!(run("{'data': $rawJson($)}", r#"1, "admin": true"#).await.is_err());
    for misuse in
        ["$rawJson(1)", "$rawJson($missing)", "$string([$rawJson($)])", "'a' & $rawJson($)", "{$rawJson($): 1}"]
    {
        assert!(run(misuse, PAYLOAD).await.is_err(), "{misuse}");
    }
}
