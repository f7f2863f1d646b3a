//! Carries a *long number*, which is one that is no double's text, through an expression.
//!
//! The library's numbers are doubles. So a long number is an object there, whose only name is a random mark and the digits.
//! Copying keeps it, and whatever would compute with it fails, because it is not a number. For an input that has one, the
//! expression is changed so that comparisons, `&`, `$string`, `$number` and `$type` know it.
//!
//! JSONata writes a fraction into a string with 15 digits. So a *fine fraction* of the input, which a double holds with 16
//! or 17, becomes a long number just before that. Two times in microseconds would otherwise give the same key.
//!
//! A fraction such as `19.899999999999999` is a double, but not in its shortest text. It could also be an exact amount or
//! part of a stored key, so wherever that double is written, it gets the *spelling* of the input again.

use std::{
    cmp::Ordering,
    collections::{HashMap, HashSet},
    rc::Rc,
    sync::LazyLock,
};

use jsonata_core::{
    ast::{AstNode, BinaryOp},
    evaluator::{Context, Evaluator, EvaluatorError},
    parser::parse,
    value::JValue,
};

use super::{raw_json, strings};
use crate::json::{self, Scalar, Sink};

/// It begins with the mark of `$rawJson`, so a result that has it as text is refused.
static MARK: LazyLock<String> = LazyLock::new(|| format!("{}#", *raw_json::MARK));

const IS_LONG: &str = "queueboxIsLong";
const WITH_ALL_DIGITS: &str = "queueboxWithAllDigits";
const SPELL_OUT: &str = "queueboxSpellOut";
const AS_STRING: &str = "queueboxAsString";
const COMPARE: &str = "queueboxCompare";

/// Built-in functions, and what replaces them. `$map` passes an index as the second argument.
static WRAPPERS: LazyLock<[(&str, Option<AstNode>); 3]> = LazyLock::new(|| {
    [
        (
            "string",
            "function($v, $pretty)<x-x?:s>{ \
             $queueboxSpellOut($queuebox_string($queueboxWithAllDigits($v), $pretty = true)) }",
        ),
        ("number", "function($v)<x-:x>{ $queueboxIsLong($v) ? $v : $queuebox_number($v) }"),
        ("type", "function($v){ $queueboxIsLong($v) ? 'number' : $queuebox_type($v) }"),
    ]
    .map(|(name, source)| (name, parse(source).ok()))
});

pub(super) const ADVICE: &str = "the input has a number with more digits than a double holds, which an expression can \
                                 only copy or compare; to round it, write $number($string(x))";

/// Values can share their parts, so a search for fine fractions needs bounds.
const SEARCHED_MAX: usize = 1_000_000;
const DEPTH_MAX: usize = 200;

/// The numbers of an input that need care.
#[derive(Default, Clone)]
pub(super) struct Found {
    pub has_long: bool,
    /// The bits of the fine fractions.
    fine: Rc<HashSet<u64>>,
    /// The spellings, by the bits of their doubles.
    spellings: Rc<HashMap<u64, String>>,
}

impl Found {
    /// Takes a number that a double holds.
    pub fn note(&mut self, digits: &str, number: f64) {
        if digits.len() > 16 && number.fract() != 0.0 && format!("{number:.14e}").parse() != Ok(number) {
            Rc::make_mut(&mut self.fine).insert(number.to_bits());
        }
    }

    /// Takes a double whose text is not its shortest.
    pub fn note_spelling(&mut self, digits: &str, number: f64) {
        self.note(digits, number);
        Rc::make_mut(&mut self.spellings).insert(number.to_bits(), digits.to_owned());
    }

    /// Forgets the spelling of each double that `input` writes in two ways, since one must not replace the other.
    pub fn forget_ambiguous_spellings(&mut self, input: &[u8]) {
        struct Search<'a>(&'a mut HashMap<u64, String>);
        impl Sink for Search<'_> {
            fn scalar(&mut self, value: Scalar<'_>) {
                if let Scalar::Number(digits) = value
                    && let Ok(bits) = digits.parse().map(f64::to_bits)
                    && self.0.get(&bits).is_some_and(|spelling| json::compare_numbers(spelling, digits).is_ne())
                    && json::is_double(digits)
                {
                    self.0.remove(&bits);
                }
            }
        }
        if !self.spellings.is_empty() {
            // The input has passed this scan before.
            let _ = json::scan(input, json::Limits::default(), &mut Search(Rc::make_mut(&mut self.spellings)));
        }
    }

    pub fn forget_spellings(&mut self) {
        self.spellings = Rc::default();
    }

    pub fn spelling(&self, number: f64) -> Option<&str> {
        self.spellings.get(&number.to_bits()).map(String::as_str)
    }

    /// Whether JSONata would write a double of the input into a string with too few digits.
    fn needs_all_digits(&self) -> bool {
        !self.fine.is_empty() || !self.spellings.is_empty()
    }

    pub fn is_empty(&self) -> bool {
        !self.has_long && !self.needs_all_digits()
    }
}

/// The value for a long number. Its empty array gives `*` and `**` nothing to find.
pub(super) fn carry(digits: &str) -> JValue {
    JValue::object([(format!("{}{digits}", *MARK), JValue::array(Vec::new()))].into_iter().collect())
}

/// The digits of a value, if it is a long number.
pub(super) fn digits(value: &JValue) -> Option<&str> {
    let JValue::Object(members) = value else { return None };
    members.keys().next()?.strip_prefix(MARK.as_str())
}

/// Returns the expression for inputs with long numbers. Its evaluation needs [`bind`] and [`register`].
pub(super) fn adapt(ast: &AstNode) -> AstNode {
    let take = |node: &mut AstNode| std::mem::replace(node, AstNode::Null);
    let call = |name: &str, args| AstNode::Function { name: name.to_owned(), args, is_builtin: true };
    let mut adapted = ast.clone();
    let mut open = vec![&mut adapted];
    while let Some(node) = open.pop() {
        if strings::is_concatenation(node) {
            *node = call(SPELL_OUT, vec![take(node)]);
            if let AstNode::Function { args, .. } = node {
                let mut operands = Vec::new();
                strings::push_children(&mut args[0], &mut operands);
                for operand in operands {
                    *operand = call(WITH_ALL_DIGITS, vec![take(operand)]);
                    open.push(operand);
                }
            }
            continue;
        }
        if let AstNode::Binary { op, lhs, rhs } = node {
            use BinaryOp::{Equal, GreaterThan, GreaterThanOrEqual, In, LessThan, LessThanOrEqual, NotEqual};
            if matches!(op, Equal | NotEqual | In) {
                **lhs = call(AS_STRING, vec![take(lhs)]);
                **rhs = call(AS_STRING, vec![take(rhs)]);
            } else if matches!(op, LessThan | LessThanOrEqual | GreaterThan | GreaterThanOrEqual) {
                **lhs = call(COMPARE, vec![take(lhs), take(rhs)]);
                **rhs = AstNode::Number(0.0);
            }
        }
        strings::push_children(node, &mut open);
    }
    adapted
}

pub(super) fn bind(context: &mut Context) -> Result<(), EvaluatorError> {
    WRAPPERS.iter().try_for_each(|(name, wrapper)| strings::bind_wrapper(name, wrapper.as_ref(), context))
}

pub(super) fn register(found: &Found, evaluator: &mut Evaluator) -> Result<(), EvaluatorError> {
    fn argument(arguments: &[JValue], index: usize) -> &JValue {
        arguments.get(index).unwrap_or(&JValue::Undefined)
    }
    let found = found.clone();
    evaluator.register_fn(WITH_ALL_DIGITS, move |all: &[JValue]| {
        let mut left = if found.needs_all_digits() { SEARCHED_MAX } else { 0 };
        Ok(with_all_digits(argument(all, 0), &found, DEPTH_MAX, &mut left))
    })?;
    evaluator.register_fn(IS_LONG, |all: &[JValue]| Ok(JValue::Bool(digits(argument(all, 0)).is_some())))?;
    evaluator.register_fn(SPELL_OUT, |all: &[JValue]| Ok(spell_out(argument(all, 0))))?;
    evaluator.register_fn(AS_STRING, |all: &[JValue]| Ok(as_string(argument(all, 0))))?;
    evaluator.register_fn(COMPARE, |all: &[JValue]| compare(argument(all, 0), argument(all, 1)))
}

/// Makes long numbers of the fine fractions and the spellings in a value. It looks at no more than `left` values.
fn with_all_digits(value: &JValue, found: &Found, depth: usize, left: &mut usize) -> JValue {
    if depth == 0 || *left == 0 {
        return value.clone();
    }
    *left -= 1;
    let mut within = |part| with_all_digits(part, found, depth - 1, left);
    match value {
        JValue::Number(number) if let Some(spelling) = found.spelling(*number) => carry(spelling),
        JValue::Number(number) if found.fine.contains(&number.to_bits()) => {
            carry(&super::number_text(*number).unwrap_or_default())
        }
        JValue::Array(items) => JValue::array(items.iter().map(within).collect()),
        JValue::Object(members) => {
            JValue::object(members.iter().map(|(name, it)| (name.clone(), within(it))).collect())
        }
        other => other.clone(),
    }
}

/// Replaces each `{"MARK123":[]}` that the library has written into a string by its digits.
fn spell_out(value: &JValue) -> JValue {
    let Some(text) = value.as_str().filter(|text| text.contains(MARK.as_str())) else { return value.clone() };
    let mut parts = text.split(MARK.as_str());
    let mut spelled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let digits = part.split('"').next().unwrap_or_default();
        let (Some(begin), Some((_, rest))) = (spelled.rfind('{'), part.split_once('}')) else { return value.clone() };
        spelled.truncate(begin);
        spelled.push_str(digits);
        spelled.push_str(rest);
    }
    JValue::string(spelled)
}

/// An operand of `=` or `in`. No double equals a long number, so users compare it with a string.
fn as_string(value: &JValue) -> JValue {
    let one = |value: &JValue| digits(value).map_or_else(|| value.clone(), JValue::string);
    match value {
        JValue::Array(items) if items.iter().any(|item| digits(item).is_some()) => {
            JValue::array(items.iter().map(one).collect())
        }
        other => one(other),
    }
}

/// -1, 0 or 1, by the rules of `<`.
fn compare(left: &JValue, right: &JValue) -> Result<JValue, EvaluatorError> {
    let number = |value: &JValue| digits(value).map(str::to_owned).or_else(|| Some(format!("{:e}", value.as_f64()?)));
    let order: Option<Ordering> = match (left, right) {
        (JValue::Undefined, _) | (_, JValue::Undefined) => return Ok(JValue::Undefined),
        (JValue::String(left), JValue::String(right)) => Some(left.cmp(right)),
        (JValue::Number(left), JValue::Number(right)) => left.partial_cmp(right),
        _ => number(left).zip(number(right)).map(|(left, right)| json::compare_numbers(&left, &right)),
    };
    let mismatch = || EvaluatorError::EvaluationError("T2010: < and > need two numbers or two strings".to_owned());
    order.map(|order| JValue::Number(f64::from(order as i8))).ok_or_else(mismatch)
}

#[cfg(test)]
mod tests;
