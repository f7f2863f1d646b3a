//! Tests several conditions on one input, which is parsed once.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use bytes::Bytes;
use jsonata_core::{
    ast::{AstNode, BinaryOp, UnaryOp},
    evaluator::CancelToken,
    value::JValue,
};

use super::{Bounds, EvaluationError, Expression, Input, Program, Variables, crashed, evaluate_on, read};

/// Comparisons on an input of up to this size take about as long as handing them to another thread.
const SMALL_INPUT: usize = 4096;

/// A condition such as `tenant = 'acme'` or `tenant in [7, 8]`. Routes often differ only in the constants, so the path is
/// evaluated once for them.
pub(super) struct Comparison {
    path: Program,
    constants: Vec<AstNode>,
}

impl Comparison {
    pub(super) fn of(ast: &AstNode) -> Option<Box<Self>> {
        let AstNode::Binary { op, lhs, rhs } = ast else { return None };
        let constants: Vec<AstNode> = match (op, &**rhs) {
            (BinaryOp::Equal, node) => vec![constant(node)?],
            (BinaryOp::In, AstNode::Array(nodes)) => nodes.iter().map(constant).collect::<Option<_>>()?,
            _ => return None,
        };
        let is_name = |node: &AstNode| matches!(node, AstNode::Name(_) | AstNode::Variable(_));
        let is_path = match &**lhs {
            AstNode::Path { steps } => steps.iter().all(|step| step.stages.is_empty() && is_name(&step.node)),
            node => is_name(node),
        };
        let path = || Program::new((**lhs).clone(), Vec::new());
        is_path.then(|| Box::new(Self { path: path(), constants }))
    }

    /// Returns `None` for a value about which the library must decide.
    fn holds_for(&self, value: &JValue) -> Option<bool> {
        let is_equal = |constant: &AstNode| match (value, constant) {
            (JValue::String(value), AstNode::String(constant)) => **value == **constant,
            (JValue::Number(value), AstNode::Number(constant)) => value.eq(constant),
            (JValue::Bool(value), AstNode::Boolean(constant)) => value == constant,
            _ => false,
        };
        matches!(value, JValue::String(_) | JValue::Number(_) | JValue::Bool(_))
            .then(|| self.constants.iter().any(is_equal))
    }
}

fn constant(node: &AstNode) -> Option<AstNode> {
    match node {
        AstNode::String(_) | AstNode::Number(_) | AstNode::Boolean(_) => Some(node.clone()),
        AstNode::Unary { op: UnaryOp::Negate, operand } => match **operand {
            AstNode::Number(number) => Some(AstNode::Number(-number)),
            _ => None,
        },
        _ => None,
    }
}

/// The place of the first condition that is true. Null and no result are false. `input` is JSON text, `None` for an
/// undefined input, or why it cannot be read.
///
/// The `bounds` hold for each condition.
///
/// # Errors
/// The place of a condition before it that failed or gave no boolean, and why.
pub async fn first_true(
    conditions: &[&Expression],
    input: Result<Option<Bytes>, String>,
    variables: Variables,
    bounds: Bounds,
) -> Result<Option<usize>, (usize, EvaluationError)> {
    let Some(first) = conditions.first() else { return Ok(None) };
    let programs = || conditions.iter().map(|condition| &condition.program);
    let bytes = input.iter().flatten().find(|_| programs().any(|it| it.reads_input)).map_or(0, Bytes::len);
    let place = Arc::new(AtomicUsize::new(0));
    let result = if bytes <= SMALL_INPUT && programs().all(|program| program.comparison.is_some()) {
        let work = || Tests::new(input, variables, bounds, CancelToken::new()).first_true(programs(), &place);
        catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(crashed()))
    } else {
        let (programs, reached): (Vec<_>, _) = (programs().cloned().collect(), place.clone());
        let work = move |_: &Program, cancel| {
            Tests::new(input, variables, bounds, cancel).first_true(programs.iter(), &reached)
        };
        first.run(bytes, bounds, work).await
    };
    result.map_err(|error| (place.load(Ordering::Relaxed), error))
}

/// What the conditions of one input share.
struct Tests<'a> {
    input: Result<Option<Bytes>, String>,
    /// The parsed input, once a condition has needed it.
    data: Option<Input>,
    last_path: Option<(&'a AstNode, JValue)>,
    variables: Variables,
    bounds: Bounds,
    cancel: CancelToken,
}

impl<'a> Tests<'a> {
    fn new(input: Result<Option<Bytes>, String>, variables: Variables, bounds: Bounds, cancel: CancelToken) -> Self {
        Self { input, data: None, last_path: None, variables, bounds, cancel }
    }

    /// `reached` gets the place of the condition that is being tested.
    fn first_true(
        mut self,
        programs: impl Iterator<Item = &'a Arc<Program>>,
        reached: &AtomicUsize,
    ) -> Result<Option<usize>, EvaluationError> {
        for (place, program) in programs.enumerate() {
            reached.store(place, Ordering::Relaxed);
            if self.holds(program)? {
                return Ok(Some(place));
            }
        }
        Ok(None)
    }

    fn holds(&mut self, program: &'a Program) -> Result<bool, EvaluationError> {
        if program.reads_input && self.data.is_none() {
            let input = self.input.as_ref().map_err(EvaluationError::new)?;
            let parsed = input.as_ref().map(|it| read(it, self.bounds.memory.input_max())).transpose()?;
            self.data = Some(parsed.unwrap_or_else(|| JValue::Undefined.into()));
        }
        if let Some(comparison @ Comparison { path, .. }) = program.comparison.as_deref() {
            if self.last_path.as_ref().is_none_or(|(last, _)| **last != path.ast) {
                self.last_path = Some((&path.ast, self.evaluate(path, program.reads_input)?));
            }
            if let Some(holds) = self.last_path.as_ref().and_then(|(_, value)| comparison.holds_for(value)) {
                return Ok(holds);
            }
        }
        match self.evaluate(program, program.reads_input)? {
            JValue::Bool(bool) => Ok(bool),
            JValue::Null | JValue::Undefined => Ok(false),
            _ => Err(EvaluationError::new("the result must be true or false: compare the value, or use $exists")),
        }
    }

    fn evaluate(&self, program: &Program, on_input: bool) -> Result<JValue, EvaluationError> {
        let nothing = JValue::Null.into();
        let data = self.data.as_ref().filter(|_| on_input).unwrap_or(&nothing);
        evaluate_on(program, data, &self.variables, self.bounds, self.cancel.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn comparisons_with_constants_decide_as_the_library_does() {
        for source in ["t = 7", "t = -7.5", "t = 0", "t = true", "t = '7'", "t in [7, 'a', false]", "t in []"] {
            let [quick, plain] = [source, &format!("({source})")].map(|it| Expression::compile(it).unwrap());
            assert!(quick.program.comparison.is_some() && plain.program.comparison.is_none(), "{source}");
            for value in ["7", "7.0", "-7.5", "-0", "1", "true", "false", "null", "[7]", "{}", r#""7""#, r#""a""#] {
                let input = Bytes::from(format!(r#"{{"t":{value}}}"#));
                let test = async |it| {
                    first_true(&[it], Ok(Some(input.clone())), Variables::default(), Bounds::default()).await
                };
                assert_eq!(test(&quick).await, test(&plain).await, "{source} for {value}");
            }
        }
    }
}
