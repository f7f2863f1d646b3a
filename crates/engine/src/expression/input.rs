//! Whether an expression can do without its input, so that a condition on headers also works for a binary payload.

use jsonata_core::ast::AstNode;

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
