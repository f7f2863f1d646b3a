//! Finds fields that a transform reads from a payload that is text. JSONata takes them for missing, without an error.

use jsonata_core::{ast::AstNode, parser::parse};

use super::Checker;
use crate::spec::common::{PayloadAs, TransformSpec};

/// What the names in a part of an expression refer to.
#[derive(Clone, Copy)]
pub(super) enum Input {
    /// The text of one or several payloads.
    Text,
    /// Elements of a batch, whose field `payload` is text.
    Elements,
}

pub(super) fn check(checker: &Checker<'_>, path: &str, transform: &TransformSpec, input: Input) {
    if transform.payload_as == Some(PayloadAs::Text)
        && let Ok(ast) = parse(&transform.expression)
        && let Some(field) = field_of_text(&ast, input)
    {
        checker.error_with_hint(
            &format!("{path}.expression"),
            &format!("reads the field {field}, but with payloadAs Text the payload has no fields"),
            "use the whole text, or remove payloadAs",
        );
    }
}

/// Searches the parts of an expression in which it is certain what a name refers to.
fn field_of_text(ast: &AstNode, input: Input) -> Option<&str> {
    let is_context = |node: &&AstNode| matches!(node, AstNode::Variable(name) if name.is_empty());
    let mut open = vec![(ast, input)];
    while let Some((node, input)) = open.pop() {
        match (node, input) {
            (AstNode::Name(name), Input::Text) => return Some(name),
            (AstNode::Path { steps }, _) => {
                let mut steps = steps.iter().map(|step| &step.node).skip_while(is_context);
                open.extend(match (steps.next(), input) {
                    (Some(AstNode::Name(name)), Input::Elements) if name == "payload" => {
                        steps.next().zip(Some(Input::Text))
                    }
                    (first, _) => first.zip(Some(input)),
                });
            }
            _ => open.extend(operands(node).into_iter().map(|operand| (operand, input))),
        }
    }
    None
}

/// The parts of a node that are evaluated on the same input as the node itself.
fn operands(node: &AstNode) -> Vec<&AstNode> {
    match node {
        AstNode::Object(pairs) => pairs.iter().flat_map(|(name, value)| [name, value]).collect(),
        AstNode::Function { args: all, .. } | AstNode::Array(all) | AstNode::ArrayGroup(all) | AstNode::Block(all) => {
            all.iter().collect()
        }
        AstNode::Binary { lhs, rhs, .. } => vec![lhs, rhs],
        AstNode::Unary { operand: one, .. } | AstNode::FunctionApplication(one) => vec![one],
        AstNode::Conditional { condition, then_branch, else_branch } => {
            [&**condition, &**then_branch].into_iter().chain(else_branch.as_deref()).collect()
        }
        _ => Vec::new(),
    }
}
