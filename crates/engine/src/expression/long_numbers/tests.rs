use std::time::Duration;

use bytes::Bytes;
use proptest::{
    strategy::{Strategy, ValueTree},
    test_runner::TestRunner,
};

use crate::{
    expression::{Bounds, Expression, Variables, first_true},
    json::compare_numbers,
};

const ID: &str = "820982911946154508";
const NEXT_ID: &str = "820982911946154509";

fn patient() -> Bounds {
    Bounds { timeout: Duration::from_secs(60), ..Bounds::default() }
}

async fn eval(source: &str, input: &str) -> Result<String, String> {
    let expression = Expression::compile(source).unwrap();
    let result = expression.json(Bytes::from(input.to_owned()), Variables::default(), patient()).await;
    result.map(|bytes| String::from_utf8(bytes.to_vec()).unwrap()).map_err(|error| error.to_string())
}

fn order() -> String {
    format!(r#"{{"id":{ID},"price":0.100000000000000001,"lines":[{{"id":{NEXT_ID},"n":2}},{{"id":7,"n":3}}]}}"#)
}

#[tokio::test]
async fn generated_numbers_keep_their_digits() {
    let same_number = |one: &str, other: &str| compare_numbers(one, other).is_eq();
    let mut seeded = TestRunner::deterministic();
    for _ in 0..300 {
        let pattern = r"-?(0|[1-9][0-9]{0,24}0{0,9})(\.[0-9]{1,22})?(e-?[0-9]{1,3})?";
        let number = pattern.new_tree(&mut seeded).unwrap().current();
        let input = format!(r#"{{"a":{{"n":{number}}},"card":"4111"}}"#);
        for source in [
            "a.n",
            "$merge([$, {'b': 1}]).a.n",
            "($ ~> |$|{}, ['card']|).a.n",
            "$map([a], function($it){ $it.n })",
            "$number(a.n)",
            "a.n > 0 or a.n <= 0 ? a.n",
        ] {
            let result = eval(source, &input).await.unwrap();
            assert!(same_number(&result, &number), "{source}: {number} became {result}");
        }
        for source in [
            "'' & a.n",
            "($x := a; $x.n & '')",
            "$string(a.n)",
            "$substringBefore($substringAfter($string(a), ':'), '}')",
        ] {
            let result = eval(source, &input).await.unwrap();
            assert!(same_number(result.trim_matches('"'), &number), "{source}: {number} became {result}");
        }
        let key = Expression::compile("a.n").unwrap().attribute(input.into(), patient()).await.unwrap().unwrap();
        assert!(same_number(&key, &number), "{number} became the key {key}");
    }
}

#[tokio::test]
async fn long_number_is_a_number_where_nothing_computes_with_it() {
    let quoted = |text: &str| serde_json::to_string(text).unwrap();
    for (source, expected) in [
        ("$", order()),
        ("'order-' & id & '/' & lines[0].id", quoted(&format!("order-{ID}/{NEXT_ID}"))),
        ("($a := 'order-'; $a & id)", quoted(&format!("order-{ID}"))),
        ("$string($)", quoted(&order())),
        ("$string(lines[0], true)", quoted(&format!("{{\n  \"id\": {NEXT_ID},\n  \"n\": 2\n}}"))),
        ("[id.$string(), id ~> $string()]", format!(r#"["{ID}","{ID}"]"#)),
        ("lines.$string(id)", format!(r#"["{NEXT_ID}","7"]"#)),
        ("$map(lines.id, $string)", format!(r#"["{NEXT_ID}","7"]"#)),
        ("$map(lines, function($l){ $length($string($l.id)) })", "[18,1]".to_owned()),
        ("lines.{'length': $length($string(id))}", r#"[{"length":18},{"length":1}]"#.to_owned()),
        (&format!("lines[$string(id) = '{NEXT_ID}'].n"), "2".to_owned()),
        (&format!("$filter(lines, function($l){{ $string($l.id) = '{NEXT_ID}' }}).n"), "2".to_owned()),
        ("lines[id > $$.id].n", "2".to_owned()),
        ("lines[id = 7].n", "3".to_owned()),
        ("lines{$string(id): n}", format!(r#"{{"{NEXT_ID}":2,"7":3}}"#)),
        ("[id = id, id = lines[0].id, id in lines.id, id != 7]", "[true,false,false,true]".to_owned()),
        ("[price > 0.1, price < 0.2, -1 < price, id >= id]", "[true,true,true,true]".to_owned()),
        ("$sort([lines[0].id, id, 7], function($a, $b){ $a > $b })", format!("[7,{ID},{NEXT_ID}]")),
        ("[$type(id), $type(lines), $boolean(id)]", r#"["number","array",true]"#.to_owned()),
        ("$count(**)", "9".to_owned()),
        ("$number($string(price)) * 10", "1".to_owned()),
    ] {
        assert_eq!(eval(source, &order()).await, Ok(expected), "{source}");
    }
}

#[tokio::test]
async fn fine_fraction_keeps_its_digits_in_a_string_and_can_be_computed_with() {
    let result = eval("['a-' & ts, '' & (0.1 + 0.2), $floor(ts)]", r#"{"ts":1736098395.123456}"#).await;
    assert_eq!(result.unwrap(), r#"["a-1736098395.123456","0.3",1736098395]"#);
}

#[tokio::test]
async fn double_with_17_digits_can_be_computed_with_and_keeps_its_spelling() {
    let input = r#"{"price":19.899999999999999,"fee":5}"#;
    for (source, expected) in [
        ("[price + fee, $sum([price, fee]), price = 19.9, price < 19.9]", "[24.9,24.9,true,false]"),
        ("[$round(price, 2), 'EUR ' & $round(price, 2)]", r#"[19.9,"EUR 19.9"]"#),
        ("$", input),
        ("['a-' & price, $string(price)]", r#"["a-19.899999999999999","19.899999999999999"]"#),
    ] {
        assert_eq!(eval(source, input).await.unwrap(), expected, "{source}");
    }
    assert_eq!(eval("$", "[19.9,19.899999999999999]").await.unwrap(), "[19.9,19.9]");
}

/// Keys are stored data. These two times are the same double.
#[tokio::test]
async fn key_has_the_digits_of_its_sender() {
    for time in ["1736098395.1234579", "1736098395.123458"] {
        for source in ["ts", "'' & ts"] {
            let input = format!(r#"{{"ts":{time}}}"#);
            let key = Expression::compile(source).unwrap().attribute(input.into(), patient()).await.unwrap().unwrap();
            assert_eq!(key, time, "{source}");
        }
    }
}

#[tokio::test]
async fn computing_with_a_long_number_fails() {
    for source in [
        "id + 1",
        "price * 2",
        "-id",
        "$sum(lines.id)",
        "$max(lines.id)",
        "$round(price)",
        "lines^(id)",
        "$sort([id, lines[0].id])",
        "$uppercase(id)",
        "$keys(id)",
        "id > 'a'",
    ] {
        let result = eval(source, &order()).await;
        assert!(result.is_err(), "{source}: {result:?}");
    }
    assert!(eval("id + 1", &order()).await.unwrap_err().contains("$number($string(x))"));
}

#[tokio::test]
async fn long_number_changes_no_expression_that_ignores_it() {
    let input = |other: &str| format!(r#"{{"other":{other},"s":"b","z":null,"l":[{{"n":2,"t":[1,2]}},{{"n":1}}]}}"#);
    for source in [
        "$sum(l.(n * 2))",
        "[missing > 1, missing = 1, missing != 1, z = null, z != null, missing in [1], 2 in l.n, s < 'c', l.n = [2,1]]",
        "l[n > 1].t[$ >= 2]",
        "l[t].n",
        "missing < 1 ? 'yes' : 'no'",
        "[$string(missing), $number(missing), $type(missing), $string(z), $type(z), $number('5'), l[0].n.$number()]",
        "missing & s & z & l[0]",
        "l^(>n).(n & '')",
        "l#$i[$i < 1].n",
        "l.t[%.n = 2]",
        "$map([1], function($number, $type){ $number + $type })",
        "z > 1",
    ] {
        let (short, long) = (eval(source, &input("1")).await, eval(source, &input(ID)).await);
        assert_eq!(long.ok(), short.ok(), "{source}");
    }
}

#[tokio::test]
async fn condition_compares_a_long_number_with_a_string() {
    for (source, holds) in [
        (format!("id = '{ID}'"), true),
        (format!("id in ['{NEXT_ID}']"), false),
        ("id = 820982911946154500".to_owned(), false),
        ("price > 0".to_owned(), true),
    ] {
        let condition = Expression::compile(&source).unwrap();
        let first = first_true(&[&condition], Ok(Some(order().into())), Variables::default(), patient()).await;
        assert_eq!(first, Ok(holds.then_some(0)), "{source}");
    }
}
