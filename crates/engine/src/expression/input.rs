//! Whether an expression can do without its input, so that a condition on headers also works for a binary payload.

use jsonata_core::ast::{AstNode, BinaryOp};

use super::strings::push_children;

/// True only for the simple forms that are listed here.
pub(super) fn is_independent(node: &AstNode) -> bool {
    match node {
        AstNode::String(_) | AstNode::Number(_) | AstNode::Boolean(_) | AstNode::Null | AstNode::Regex { .. } => true,
        // `$` and `$$` are the input.
        AstNode::Variable(name) => !matches!(name.as_str(), "" | "$"),
        AstNode::Path { steps } => steps.iter().enumerate().all(|(place, step)| {
            step.stages.is_empty()
                && match step.node {
                    AstNode::Name(_) | AstNode::String(_) => place > 0,
                    _ => is_independent(&step.node),
                }
        }),
        AstNode::Binary { lhs, rhs, .. } => is_independent(lhs) && is_independent(rhs),
        AstNode::Unary { operand, .. } => is_independent(operand),
        // Without arguments a function takes the input. `$eval` may name it in its text.
        AstNode::Function { name, args, .. } if name != "eval" => {
            (!args.is_empty() || matches!(name.as_str(), "now" | "millis" | "random"))
                && args.iter().all(is_independent)
        }
        AstNode::Array(items) | AstNode::Block(items) => items.iter().all(is_independent),
        _ => false,
    }
}

/// Changes an expression so that it fails with `error` when its evaluation reads the input. Returns whether it may do so.
///
/// An operand of `and` or `or` that does not read the input goes first, because it may decide the result alone.
pub(super) fn forbid_reads(node: &mut AstNode, error: &str) -> bool {
    forbid_reads_in(node, Context::Input, error)
}

/// What `$` and the name of a field refer to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Context {
    Input,
    /// The result of an earlier step of a path.
    Step,
}

fn forbid_reads_in(node: &mut AstNode, context: Context, error: &str) -> bool {
    if is_read(node, context) {
        let args = vec![AstNode::String(error.to_owned())];
        *node = AstNode::Function { name: "error".to_owned(), args, is_builtin: true };
        return true;
    }
    let later_context = match node {
        AstNode::Binary { op: BinaryOp::And | BinaryOp::Or, lhs, rhs } => {
            let left_reads = forbid_reads_in(lhs, context, error);
            let right_reads = forbid_reads_in(rhs, context, error);
            if left_reads && !right_reads {
                std::mem::swap(lhs, rhs);
            }
            return left_reads || right_reads;
        }
        AstNode::Sort { input, .. } | AstNode::ObjectTransform { input, .. } => {
            return forbid_reads_in(input, context, error);
        }
        AstNode::Path { .. } => Context::Step,
        _ => context,
    };
    let mut children = Vec::new();
    push_children(node, &mut children);
    let mut reads = false;
    for (place, child) in children.into_iter().enumerate() {
        reads |= forbid_reads_in(child, if place == 0 { context } else { later_context }, error);
    }
    reads
}

fn is_read(node: &AstNode, context: Context) -> bool {
    match node {
        AstNode::ParentVariable(_) => true,
        AstNode::Variable(name) => name.is_empty() && context == Context::Input,
        AstNode::Name(_) | AstNode::Wildcard | AstNode::Descendant => context == Context::Input,
        AstNode::Path { steps } => steps.first().is_some_and(|step| match step.node {
            // In a path, a string is the name of a field.
            AstNode::String(_) => context == Context::Input,
            _ => is_read(&step.node, context),
        }),
        _ => false,
    }
}
