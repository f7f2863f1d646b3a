//! Refuses a string that is too long before it is made.
//!
//! `$join` and `$replace` can multiply the sizes of their arguments, and `&` doubles a string with each round of a loop.
//! One such step cannot be interrupted, so watching the memory would come too late. The library has no limit for strings
//! and does not let a host replace `$join`, so the expression is changed:
//!
//! - `$join` and `$replace` are bound to functions with the same signatures that check the size first.
//! - In an expression that can feed a result back or repeat its input, `a & b & c` becomes one call of a function that
//!   checks it. Other expressions keep the operator, which the library runs faster.
//! - The argument of `$string` passes through a check: a value that has one part many times is small, but its text is not.

use std::{cell::Cell, rc::Rc, sync::LazyLock};

use jsonata_core::{
    ast::{AstNode, BinaryOp, Stage},
    evaluator::{Context, Evaluator, EvaluatorError},
    functions::string,
    parser::parse,
    value::JValue,
};

const CONCATENATE: &str = "queueboxConcatenate";
const CHECK_TEXT: &str = "queueboxCheckText";

/// A built-in function with a check in front of it.
pub(super) struct Checked {
    name: &'static str,
    /// Calls `$queuebox_NAME_check`, then the built-in function as `$queuebox_NAME`.
    function: LazyLock<Option<AstNode>>,
    /// At least the size of the result, in bytes. The second argument is the limit.
    size: fn(&[JValue], usize) -> usize,
}

static CHECKED: [Checked; 2] = [
    Checked {
        name: "join",
        function: LazyLock::new(|| {
            parse("function($a, $s)<a<s>s?:s>{ $queuebox_join($queuebox_join_check($a, $s), $s) }").ok()
        }),
        size: joined_size,
    },
    Checked {
        name: "replace",
        function: LazyLock::new(|| {
            parse(
                "function($s, $p, $r, $n)<s-(sf)(sf)n?:s>{ \
                 $queuebox_replace($queuebox_replace_check($s, $p, $r, $n), $p, $r, $n) }",
            )
            .ok()
        }),
        size: replaced_size,
    },
];

/// Changes the parsed `source`, and returns the functions that its evaluations must [`bind`].
pub(super) fn prepare(source: &str, ast: &mut AstNode) -> Vec<&'static Checked> {
    if ["$reduce", ":=", "$$"].iter().any(|word| source.contains(word)) {
        replace_concatenations(ast);
    }
    check_string_calls(ast);
    CHECKED.iter().filter(|checked| source.contains(&format!("${}", checked.name))).collect()
}

/// Binds the names of `functions` to their checked forms.
pub(super) fn bind(functions: &[&Checked], context: &mut Context) -> Result<(), EvaluatorError> {
    functions.iter().try_for_each(|checked| bind_wrapper(checked.name, checked.function.as_ref(), context))
}

/// Binds the name of a built-in function to `wrapper`, which can call the original as `$queuebox_NAME`.
pub(super) fn bind_wrapper(name: &str, wrapper: Option<&AstNode>, context: &mut Context) -> Result<(), EvaluatorError> {
    let Some(wrapper) = wrapper else { return Ok(()) };
    let mut own = Context::new();
    own.bind(format!("queuebox_{name}"), JValue::Builtin { name: name.into() });
    context.bind(name.to_owned(), Evaluator::with_context(own).evaluate(wrapper, &JValue::Undefined)?);
    Ok(())
}

/// Whether the node is `&`, or the call that has replaced it.
pub(super) fn is_concatenation(node: &AstNode) -> bool {
    match node {
        AstNode::Binary { op, .. } => matches!(op, BinaryOp::Concatenate),
        AstNode::Function { name, .. } => name == CONCATENATE,
        _ => false,
    }
}

/// Adds the functions that a changed expression calls. They set `exceeded` when they refuse a string above `max` bytes.
pub(super) fn register(
    functions: &[&Checked],
    evaluator: &mut Evaluator,
    max: usize,
    exceeded: &Rc<Cell<bool>>,
) -> Result<(), EvaluatorError> {
    let exceeded = Rc::clone(exceeded);
    let allow = move |size: usize| {
        if size <= max {
            return Ok(());
        }
        exceeded.set(true);
        Err(EvaluatorError::EvaluationError("string too long".to_owned()))
    };
    for &&Checked { name, size, .. } in functions {
        let allow = allow.clone();
        evaluator.register_fn(format!("queuebox_{name}_check"), move |arguments: &[JValue]| {
            allow(size(arguments, max)).map(|()| arguments.first().cloned().unwrap_or(JValue::Undefined))
        })?;
    }
    let allow_text = allow.clone();
    evaluator.register_fn(CHECK_TEXT, move |arguments: &[JValue]| {
        allow_text(text_size(arguments, max)).map(|()| arguments.first().cloned().unwrap_or(JValue::Undefined))
    })?;
    evaluator.register_fn(CONCATENATE, move |operands: &[JValue]| {
        allow(text_size(operands, max))?;
        let mut text = String::new();
        for operand in operands {
            match operand {
                JValue::String(part) => text.push_str(part),
                other => text.push_str(string::string(other, None)?.as_str().unwrap_or_default()),
            }
        }
        Ok(JValue::string(text))
    })
}

/// About the size of `values` as text. Stops counting above `max`: values share their parts, so there may be any number.
fn text_size(values: &[JValue], max: usize) -> usize {
    let (mut size, mut open): (usize, Vec<&JValue>) = (0, values.iter().collect());
    while let Some(value) = open.pop().filter(|_| size <= max) {
        size += match value {
            JValue::String(text) => text.len(),
            JValue::Array(items) => {
                open.extend(items.iter());
                2 + items.len()
            }
            JValue::Object(members) => {
                open.extend(members.values());
                2 + members.keys().map(|name| name.len() + 4).sum::<usize>()
            }
            JValue::Number(_) => 8,
            _ => 1,
        };
    }
    size
}

fn text(arguments: &[JValue], index: usize) -> &str {
    arguments.get(index).and_then(JValue::as_str).unwrap_or_default()
}

fn joined_size(arguments: &[JValue], _: usize) -> usize {
    let Some(JValue::Array(parts)) = arguments.first() else { return 0 };
    let separators = parts.len().saturating_sub(1).saturating_mul(text(arguments, 1).len());
    parts.iter().filter_map(JValue::as_str).map(str::len).fold(separators, usize::saturating_add)
}

/// A replacement that is a function counts as empty: the evaluation can be ended between its calls.
fn replaced_size(arguments: &[JValue], max: usize) -> usize {
    let (input, replacement) = (text(arguments, 0), text(arguments, 2));
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let limit = arguments.get(3).and_then(JValue::as_f64).map_or(usize::MAX, |limit| limit.ceil() as usize);
    // Each `$1` inserts a part of its match, and all matches together are at most the input.
    let kept = input.len().saturating_mul(1 + replacement.matches('$').count());
    let size = |matches: usize| matches.min(limit).saturating_mul(replacement.len()).saturating_add(kept);
    if size(input.len() + 1) <= max {
        return size(input.len() + 1);
    }
    size(match arguments.get(1) {
        Some(JValue::Regex { pattern, flags }) => {
            string::build_regex(pattern, flags).map_or(0, |regex| regex.find_iter(input).count())
        }
        Some(JValue::String(pattern)) => input.matches(&**pattern).count(),
        _ => 0,
    })
}

fn replace_concatenations(ast: &mut AstNode) {
    let mut open = vec![ast];
    while let Some(node) = open.pop() {
        if matches!(node, AstNode::Binary { op: BinaryOp::Concatenate, .. }) {
            let args = operands(std::mem::replace(node, AstNode::Null));
            *node = AstNode::Function { name: CONCATENATE.to_owned(), args, is_builtin: true };
        }
        push_children(node, &mut open);
    }
}

fn check_string_calls(ast: &mut AstNode) {
    let checked = |value| AstNode::Function { name: CHECK_TEXT.to_owned(), args: vec![value], is_builtin: true };
    let take = |node: &mut AstNode| std::mem::replace(node, AstNode::Null);
    let mut open = vec![ast];
    while let Some(node) = open.pop() {
        let names_string = |node: &AstNode| matches!(node, AstNode::Variable(name) | AstNode::Function { name, .. } if name == "string");
        // `value ~> $string()`
        if matches!(node, AstNode::Binary { op: BinaryOp::ChainPipe, rhs, .. } if names_string(rhs)) {
            if let AstNode::Binary { lhs, .. } = node {
                **lhs = checked(take(lhs));
                open.push(&mut **lhs);
            }
            continue;
        }
        let is_call = names_string(node);
        match node {
            // `value.$string()`
            AstNode::Function { args, .. } if is_call && args.is_empty() => {
                *node = AstNode::Block(vec![checked(AstNode::Variable(String::new())), take(node)]);
                continue;
            }
            AstNode::Function { args, .. } if is_call && !matches!(args[0], AstNode::Placeholder) => {
                args[0] = checked(take(&mut args[0]));
            }
            _ => {}
        }
        push_children(node, &mut open);
    }
}

/// Those of `a & b & c`, which nests to the left.
fn operands(mut node: AstNode) -> Vec<AstNode> {
    let mut operands = Vec::new();
    while let AstNode::Binary { op: BinaryOp::Concatenate, lhs, rhs } = node {
        operands.push(*rhs);
        node = *lhs;
    }
    operands.push(node);
    operands.reverse();
    operands
}

pub(super) fn push_children<'a>(node: &'a mut AstNode, open: &mut Vec<&'a mut AstNode>) {
    match node {
        AstNode::Path { steps } => {
            for step in steps {
                open.push(&mut step.node);
                open.extend(step.stages.iter_mut().filter_map(|stage| match stage {
                    Stage::Filter(filter) => Some(&mut **filter),
                    _ => None,
                }));
            }
        }
        AstNode::Binary { lhs, rhs, .. } => open.extend([&mut **lhs, &mut **rhs]),
        AstNode::Unary { operand: one, .. } | AstNode::Lambda { body: one, .. } | AstNode::FunctionApplication(one) => {
            open.push(one);
        }
        AstNode::Function { args: all, .. } | AstNode::Array(all) | AstNode::Block(all) | AstNode::ArrayGroup(all) => {
            open.extend(all);
        }
        AstNode::Call { procedure, args } => open.extend(args.iter_mut().chain([&mut **procedure])),
        AstNode::Object(pairs) => open.extend(pairs.iter_mut().flat_map(|(name, value)| [name, value])),
        AstNode::ObjectTransform { input, pattern } => {
            open.extend(pattern.iter_mut().flat_map(|(name, value)| [name, value]).chain([&mut **input]));
        }
        AstNode::Conditional { condition: one, then_branch: two, else_branch: three }
        | AstNode::Transform { location: one, update: two, delete: three } => {
            open.extend([&mut **one, &mut **two].into_iter().chain(three.as_deref_mut()));
        }
        AstNode::Sort { input, terms } => open.extend(terms.iter_mut().map(|(term, _)| term).chain([&mut **input])),
        _ => {}
    }
}
