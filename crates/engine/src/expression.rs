//! JSONata, bounded: an expression of a manifest is a guest in the process and must not block other messages (contract 9).
//!
//! Invariants:
//! - An evaluation runs on a thread of the blocking pool, not on one that drives sockets. Only conditions that compare a
//!   path of a small input with constants run in place: they have no loop and no call.
//! - It ends within its processor [`time`] and depth. A single built-in call over a large input cannot be interrupted. Its
//!   caller waits for it, so that the message counts a crash if the call ends the process. `$pad` is bounded: its result does
//!   not depend on the size of the input.
//! - Its input, its [`strings`] and its [`memory`] are bounded by the memory limit of the process.
//! - Each expression has its own few slots, so that one that never ends keeps only its own messages waiting. Conditions
//!   that are tested together use those of the first one.
//! - A panic inside the library is an error of that one evaluation.
//! - No number of the input is rounded: those that a double would change are carried as [`long_numbers`].

mod conditions;
mod input;
mod long_numbers;
mod memory;
mod raw_json;
mod strings;
mod time;

use std::{
    cell::Cell,
    fmt,
    num::NonZeroUsize,
    rc::Rc,
    sync::{Arc, LazyLock, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use jsonata_core::{
    ast::AstNode,
    evaluator::{CancelToken, Context, Evaluator, EvaluatorError, EvaluatorOptions},
    value::JValue,
};
use serde_json::Value;
use tokio::sync::Semaphore;

use self::conditions::Comparison;
pub use self::conditions::first_true;
use crate::{
    json::{self, Scalar, Sink},
    memory::MemoryLimit,
};

/// No sequence of an evaluation is longer, and `$pad` makes no longer text. It bounds the memory of a mistake such as `[1..10000000]`.
const SEQUENCE_MAX: usize = 1_000_000;

/// How long a caller waits for a call that cannot be interrupted. After that only its slot stays taken.
const ENDS_WITHIN: Duration = Duration::from_secs(30);

/// Evaluations of all expressions at a time, and so their threads.
const THREADS_MAX: u32 = 32;

static THREADS: Semaphore = Semaphore::const_new(THREADS_MAX as usize);

/// Bounds of one evaluation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Processor time of an evaluation.
    pub timeout: Duration,
    /// Deepest nesting of calls and sub-expressions.
    pub max_depth: u32,
    /// Largest result as JSON text, in bytes.
    pub result_bytes_max: usize,
    /// What the result may be.
    pub json: json::Limits,
    /// Of the process.
    pub memory: MemoryLimit,
}

impl Default for Bounds {
    /// 100 ms, depth 100, 16 MiB (contract 9, 13.4).
    fn default() -> Self {
        let memory = MemoryLimit::current();
        Self {
            memory,
            timeout: Duration::from_millis(100),
            max_depth: 100,
            result_bytes_max: memory.payload_max().min(16 << 20) as usize,
            json: json::Limits::default(),
        }
    }
}

/// A compiled expression. Cheap to clone; clones share the slots.
#[derive(Clone)]
pub struct Expression {
    source: Arc<str>,
    program: Arc<Program>,
    slots: Arc<Semaphore>,
    takes_text: bool,
}

struct Program {
    ast: AstNode,
    /// The form of `ast` for inputs with long numbers, once there has been one.
    for_long_numbers: OnceLock<AstNode>,
    checked: Vec<&'static strings::Checked>,
    /// False if the result certainly depends on variables only.
    reads_input: bool,
    comparison: Option<Box<Comparison>>,
}

impl Program {
    fn new(ast: AstNode, checked: Vec<&'static strings::Checked>) -> Self {
        Self { ast, for_long_numbers: OnceLock::new(), checked, reads_input: true, comparison: None }
    }
}

/// What an expression is evaluated on.
struct Input {
    value: JValue,
    numbers: long_numbers::Found,
}

impl From<JValue> for Input {
    fn from(value: JValue) -> Self {
        Self { value, numbers: long_numbers::Found::default() }
    }
}

/// An expression that does not compile.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid JSONata expression: {0}")]
pub struct CompileError(String);

impl CompileError {
    /// The library's reason alone.
    pub fn reason(&self) -> &str {
        &self.0
    }
}

/// An evaluation that gave no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{sentence}")]
pub struct EvaluationError {
    sentence: String,
    exceeded: Option<Exceeded>,
}

/// The error of a transform whose result is undefined. Passing on `null` instead would lose the message's content.
pub const NO_RESULT: &str =
    "the expression has no result; correct its paths, or write `$exists(x) ? x : null` if null is what you mean";

/// The resource that an evaluation ran out of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Exceeded {
    /// What the worker allows one evaluation.
    Memory,
    /// What the worker has left at the moment.
    FreeMemory,
    Time,
}

impl EvaluationError {
    /// An error with this sentence.
    pub fn new(sentence: impl Into<String>) -> Self {
        Self { sentence: sentence.into(), exceeded: None }
    }

    fn too_large(what: &str, max: u64) -> Self {
        let advice = "give the worker more memory, or send a smaller message";
        let sentence = format!("{what} more than {} MiB, which is the limit of this worker: {advice}", max >> 20);
        Self { sentence, exceeded: Some(Exceeded::Memory) }
    }

    /// Both parts of its text. The evaluator quotes values, so of its sentence the summary has only the code.
    pub fn text(&self) -> queuebox_core::ErrorText {
        if self.exceeded.is_some() || self.sentence == NO_RESULT {
            return self.sentence.as_str().into();
        }
        let is_code = |word: &&str| word.len() == 5 && word.bytes().skip(1).all(|byte| byte.is_ascii_digit());
        let code = self.sentence.split(':').next().filter(is_code);
        let summary =
            code.map_or_else(|| "an error of the expression".to_owned(), |code| format!("JSONata error {code}"));
        queuebox_core::ErrorText::quoting(summary, self.sentence.as_str())
    }

    /// The message does not fit into the memory of the worker, so another try would end alike.
    pub fn is_too_large(&self) -> bool {
        self.exceeded == Some(Exceeded::Memory)
    }

    /// The evaluation has used up its processor time.
    pub fn is_too_slow(&self) -> bool {
        self.exceeded == Some(Exceeded::Time)
    }

    /// The evaluation was ended for lack of time or free memory, so it may have a result on another occasion.
    pub fn is_unfinished(&self) -> bool {
        matches!(self.exceeded, Some(Exceeded::Time | Exceeded::FreeMemory))
    }
}

impl Expression {
    /// The text that was compiled.
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Compiles `source`.
    ///
    /// # Errors
    /// The library's reason, with the position.
    pub fn compile(source: &str) -> Result<Self, CompileError> {
        let mut ast = jsonata_core::parser::parse(source).map_err(|error| CompileError(error.to_string()))?;
        let checked = strings::prepare(source, &mut ast);
        // As many at a time as the machine can run, but two at least: one endless evaluation leaves the other slot free.
        let slots = std::thread::available_parallelism().map_or(2, NonZeroUsize::get).clamp(2, 8);
        Ok(Self {
            source: source.into(),
            program: Arc::new(Program {
                reads_input: !input::is_independent(&ast),
                comparison: Comparison::of(&ast),
                ..Program::new(ast, checked)
            }),
            slots: Arc::new(Semaphore::new(slots)),
            takes_text: false,
        })
    }

    /// Chooses whether [`Expression::json`] passes its input as one string, instead of parsing it.
    #[must_use]
    pub fn with_text_input(self, takes_text: bool) -> Self {
        Self { takes_text, ..self }
    }

    /// The same expression for an input that is missing. It fails with `error` if its evaluation reads the input.
    #[must_use]
    pub fn without_input(&self, error: &str) -> Self {
        let mut ast = self.program.ast.clone();
        if !input::forbid_reads(&mut ast, error) {
            return self.clone();
        }
        let program = Program::new(ast, self.program.checked.clone());
        Self { program: Arc::new(program), ..self.clone() }
    }

    /// Whether [`Expression::json`] passes its input as one string.
    pub fn takes_text(&self) -> bool {
        self.takes_text
    }

    /// As written.
    pub fn as_str(&self) -> &str {
        &self.source
    }

    /// The result as JSON text.
    ///
    /// # Errors
    /// The expression failed or has no result, a bound was met, or the input or the result cannot be handled.
    pub async fn json(&self, input: Bytes, variables: Variables, bounds: Bounds) -> Result<Bytes, EvaluationError> {
        let read_input = if self.takes_text { read_text } else { read };
        // Rounding 19.899999999999999 gives the very same double, which must then be written as 19.9.
        let rounds = self.source.contains("$round");
        self.run(input.len(), bounds, move |program, cancel| {
            let mut data = read_input(&input, bounds.memory.input_max())?;
            if rounds {
                data.numbers.forget_spellings();
            }
            let result = evaluate_on(program, &data, &variables, bounds, cancel)?;
            let Input { value, numbers } = data;
            drop(value);
            if result.is_undefined() {
                return Err(EvaluationError::new(NO_RESULT));
            }
            let text = write(&result, &numbers, bounds)?;
            json::scan(&text, bounds.json, &mut ())
                .map_err(|problem| EvaluationError::new(format!("result: {problem}")))?;
            Ok(Bytes::from(text))
        })
        .await
    }

    /// The result as an attribute (contract 6.2): text, number and boolean are values; all else, and empty text, is none.
    ///
    /// # Errors
    /// As [`Expression::json`].
    pub async fn attribute(&self, input: Bytes, bounds: Bounds) -> Result<Option<String>, EvaluationError> {
        self.run(input.len(), bounds, move |program, cancel| {
            let data = read(&input, bounds.memory.input_max())?;
            Ok(match evaluate_on(program, &data, &Variables::default(), bounds, cancel)? {
                JValue::String(text) => {
                    raw_json::refuse_mark(&text)?;
                    Some(text.to_string()).filter(|text| !text.trim().is_empty())
                }
                JValue::Bool(bool) => Some(bool.to_string()),
                JValue::Number(number) if let Some(spelling) = data.numbers.spelling(number) => {
                    Some(spelling.to_owned())
                }
                JValue::Number(number) => Some(number_text(number)?),
                other => long_numbers::digits(&other).map(str::to_owned),
            })
        })
        .await
    }

    async fn run<T: Send + 'static>(
        &self,
        input_bytes: usize,
        bounds: Bounds,
        work: impl FnOnce(&Program, CancelToken) -> Result<T, EvaluationError> + Send + 'static,
    ) -> Result<T, EvaluationError> {
        let slot = Arc::clone(&self.slots).acquire_owned().await.map_err(|_| EvaluationError::new("stopping"))?;
        let reserved = memory::reserve(input_bytes, bounds.memory).await;
        let thread = THREADS.acquire().await;
        let program = Arc::clone(&self.program);
        let cancel = CancelToken::new();
        // Also when our caller goes away: the result is not needed then.
        let cancel_on_drop = CancelOnDrop(cancel.clone());
        let mut task = tokio::task::spawn_blocking(move || {
            let result = work(&program, cancel);
            drop((slot, reserved, thread));
            result
        });
        // The evaluation has had its time by then, even if all threads share one core.
        let patience = bounds.timeout.saturating_mul(THREADS_MAX).saturating_add(ENDS_WITHIN);
        tokio::select! {
            biased;
            result = &mut task => return result.map_err(|_| crashed())?,
            () = time::runs_for(patience) => return Err(too_slow(bounds)),
            () = memory::runs_out(bounds.memory) => {}
        }
        drop(cancel_on_drop);
        match tokio::time::timeout(ENDS_WITHIN, task).await {
            Ok(Ok(Ok(result))) => Ok(result),
            // A cancelled evaluation ends as too slow. Any other error is its own, and would come with free memory too.
            Ok(Ok(Err(own))) if !own.is_too_slow() => Err(own),
            _ => Err(out_of_memory()),
        }
    }
}

impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Expression({:?})", self.source)
    }
}

struct CancelOnDrop(CancelToken);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// Variables that an expression sees, names without `$`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Variables(Vec<(&'static str, Value)>);

impl Variables {
    /// The same variables and one more.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        self.0.push((name, value.into()));
        self
    }

    /// Adds `$headers`. Senders spell their names in any case, so each is also there in lower case.
    #[must_use]
    pub fn with_headers(self, headers: &[(String, String)]) -> Self {
        let lower = headers.iter().map(|(name, value)| (name.to_ascii_lowercase(), value.clone()));
        self.with("headers", lower.chain(headers.iter().cloned()).collect::<Value>())
    }

    /// Adds `$key`, if the message has one.
    #[must_use]
    pub fn with_key(self, key: Option<&str>) -> Self {
        match key.filter(|key| !key.is_empty()) {
            Some(key) => self.with("key", key),
            None => self,
        }
    }
}

fn crashed() -> EvaluationError {
    EvaluationError::new("the expression crashed the evaluator; simplify it")
}

fn out_of_memory() -> EvaluationError {
    let sentence =
        "the worker ran out of memory during the expression: give it more memory, or simplify the expression";
    EvaluationError { sentence: sentence.to_owned(), exceeded: Some(Exceeded::FreeMemory) }
}

fn too_slow(bounds: Bounds) -> EvaluationError {
    let sentence = format!("the expression took longer than {}ms of processor time", bounds.timeout.as_millis());
    EvaluationError { sentence, exceeded: Some(Exceeded::Time) }
}

fn evaluate_on(
    program: &Program,
    data: &Input,
    variables: &Variables,
    bounds: Bounds,
    cancel: CancelToken,
) -> Result<JValue, EvaluationError> {
    let exceeded = Rc::new(Cell::new(false));
    let result = time::within_processor_time(bounds.timeout, |wall_time| {
        try_once(program, data, variables, Bounds { timeout: wall_time, ..bounds }, cancel.clone(), &exceeded)
    });
    result.map_err(|error| match error.code() {
        _ if exceeded.get() => EvaluationError::too_large("a string would have", bounds.memory.string_max()),
        Some("D1012" | "U1003") => too_slow(bounds),
        Some("D1011") => {
            EvaluationError::new(format!("the expression must not nest deeper than {} levels", bounds.max_depth))
        }
        // The codes of wrong types.
        Some(code) if data.numbers.has_long && (code.starts_with('T') || matches!(code, "D1002" | "D3070")) => {
            EvaluationError::new(format!("{}; {}", error.message(), long_numbers::ADVICE))
        }
        _ => EvaluationError::new(error.message()),
    })
}

/// Here, `bounds.timeout` is wall time.
fn try_once(
    program: &Program,
    data: &Input,
    variables: &Variables,
    bounds: Bounds,
    cancel: CancelToken,
    exceeded: &Rc<Cell<bool>>,
) -> Result<JValue, EvaluatorError> {
    let mut context = Context::new();
    strings::bind(&program.checked, &mut context)?;
    if !data.numbers.is_empty() {
        long_numbers::bind(&mut context)?;
    }
    for (name, value) in &variables.0 {
        context.bind((*name).to_owned(), from_serde(value));
    }
    let options = EvaluatorOptions {
        timeout_ms: Some(u64::try_from(bounds.timeout.as_millis()).unwrap_or(u64::MAX)),
        cancel: Some(cancel),
        max_stack_depth: Some(bounds.max_depth as usize),
        max_sequence_length: Some(SEQUENCE_MAX),
    };
    let mut evaluator = Evaluator::with_options(context, options);
    evaluator.register_fn_override("pad", pad)?;
    evaluator.register_fn_override("random", random)?;
    evaluator.register_fn("rawJson", raw_json::mark)?;
    #[cfg(test)]
    evaluator.register_fn("holdUp", tests::hold_up)?;
    strings::register(&program.checked, &mut evaluator, bounds.memory.string_max() as usize, exceeded)?;
    if data.numbers.is_empty() {
        return evaluator.evaluate(&program.ast, &data.value);
    }
    long_numbers::register(&data.numbers, &mut evaluator)?;
    evaluator.evaluate(program.for_long_numbers.get_or_init(|| long_numbers::adapt(&program.ast)), &data.value)
}

/// The library's `$pad`, with a bound on the width.
fn pad(arguments: &[JValue]) -> Result<JValue, EvaluatorError> {
    static PAD: LazyLock<Option<AstNode>> =
        LazyLock::new(|| jsonata_core::parser::parse("$pad($text, $width, $fill)").ok());
    #[allow(clippy::cast_precision_loss)]
    let is_too_wide = |width: f64| width.abs() > SEQUENCE_MAX as f64;
    if arguments.get(1).and_then(JValue::as_f64).is_some_and(is_too_wide) {
        return Err(EvaluatorError::EvaluationError(format!("$pad supports a width of at most {SEQUENCE_MAX}")));
    }
    let mut context = Context::new();
    for (name, value) in ["text", "width", "fill"].into_iter().zip(arguments) {
        context.bind(name.to_owned(), value.clone());
    }
    match &*PAD {
        Some(ast) => Evaluator::with_context(context).evaluate(ast, &JValue::Undefined),
        None => Err(EvaluatorError::EvaluationError("$pad is not available".to_owned())),
    }
}

/// A number from 0 up to, not including, 1. The library lacks it.
fn random(_: &[JValue]) -> Result<JValue, EvaluatorError> {
    Ok(JValue::Number(rand::random()))
}

/// The input as one string.
fn read_text(input: &[u8], bytes_max: u64) -> Result<Input, EvaluationError> {
    if input.len() as u64 > bytes_max {
        return Err(EvaluationError::too_large("the input would take", bytes_max));
    }
    str::from_utf8(input)
        .map(|text| JValue::string(text).into())
        .map_err(|_| EvaluationError::new("input: must be UTF-8"))
}

/// The input as the library's value. Not by way of serde: with numbers of any length switched on, it hands every number to
/// foreign visitors as an object.
fn read(input: &[u8], bytes_max: u64) -> Result<Input, EvaluationError> {
    let mut builder =
        Builder { root: JValue::Null, open: Vec::new(), numbers: Default::default(), bytes_left: Some(bytes_max) };
    json::scan(input, json::Limits::default(), &mut builder)
        .map_err(|problem| EvaluationError::new(format!("input: {problem}")))?;
    if builder.bytes_left.is_none() {
        return Err(EvaluationError::too_large("the parsed input would take", bytes_max));
    }
    builder.numbers.forget_ambiguous_spellings(input);
    Ok(Input { value: builder.root, numbers: builder.numbers })
}

/// A container that is being read: the members of an object come with the name of the next one.
enum Open {
    Array(Vec<JValue>),
    Object(Vec<(String, JValue)>, String),
}

struct Builder {
    root: JValue,
    open: Vec<Open>,
    numbers: long_numbers::Found,
    /// Of the memory for the input. `None` once it is used up: nothing is built from then on.
    bytes_left: Option<u64>,
}

impl Builder {
    /// Whether there is room for `bytes` more.
    fn take(&mut self, bytes: u64) -> bool {
        self.bytes_left = self.bytes_left.and_then(|left| left.checked_sub(bytes));
        if self.bytes_left.is_none() {
            self.open.clear();
        }
        self.bytes_left.is_some()
    }

    fn add(&mut self, value: JValue) {
        match self.open.last_mut() {
            None => self.root = value,
            Some(Open::Array(items)) => items.push(value),
            Some(Open::Object(members, name)) => {
                members.push((std::mem::take(name), value));
            }
        }
    }
}

impl Sink for Builder {
    fn name(&mut self, text: &str) {
        if self.take(memory::MEMBER + text.len() as u64)
            && let Some(Open::Object(_, name)) = self.open.last_mut()
        {
            text.clone_into(name);
        }
    }

    fn scalar(&mut self, value: Scalar<'_>) {
        if !self.take(memory::VALUE) {
            return;
        }
        let value = match value {
            Scalar::Null => JValue::Null,
            Scalar::Bool(bool) => JValue::Bool(bool),
            Scalar::Text(text) if self.take(memory::STRING + text.len() as u64) => JValue::string(text),
            Scalar::Number(digits) if json::survives_double(digits) => {
                let number = digits.parse().unwrap_or(f64::NAN);
                self.numbers.note(digits, number);
                JValue::Number(number)
            }
            Scalar::Number(digits) if !self.take(memory::LONG_NUMBER + digits.len() as u64) => return,
            Scalar::Number(digits) if json::is_double(digits) => {
                let number = digits.parse().unwrap_or(f64::NAN);
                self.numbers.note_spelling(digits, number);
                JValue::Number(number)
            }
            Scalar::Number(digits) => {
                self.numbers.has_long = true;
                long_numbers::carry(digits)
            }
            Scalar::Text(_) => return,
        };
        self.add(value);
    }

    fn open(&mut self, is_object: bool) {
        if self.take(memory::VALUE + if is_object { memory::OBJECT } else { memory::ARRAY }) {
            self.open.push(if is_object { Open::Object(Vec::new(), String::new()) } else { Open::Array(Vec::new()) });
        }
    }

    fn close(&mut self) {
        match self.open.pop() {
            Some(Open::Array(items)) => self.add(JValue::array(items)),
            Some(Open::Object(members, _)) => self.add(JValue::object(members.into_iter().collect())),
            None => {}
        }
    }
}

fn from_serde(value: &Value) -> JValue {
    match value {
        Value::Null => JValue::Null,
        Value::Bool(bool) => JValue::Bool(*bool),
        Value::Number(number) => JValue::Number(number.as_f64().unwrap_or(f64::NAN)),
        Value::String(text) => JValue::string(text.as_str()),
        Value::Array(items) => JValue::array(items.iter().map(from_serde).collect()),
        Value::Object(members) => {
            JValue::object(members.iter().map(|(name, value)| (name.clone(), from_serde(value))).collect())
        }
    }
}

/// The result as JSON text. Without recursion, and never longer than the bound: a result may nest as deep and grow as large
/// as the expression likes.
fn write(result: &JValue, numbers: &long_numbers::Found, bounds: Bounds) -> Result<Vec<u8>, EvaluationError> {
    enum Step<'a> {
        Value(&'a JValue),
        Name(&'a str),
        Byte(u8),
    }
    let mut out = Vec::new();
    let mut steps = vec![Step::Value(result)];
    while let Some(step) = steps.pop() {
        match step {
            Step::Byte(byte) => out.push(byte),
            Step::Name(name) => {
                raw_json::refuse_mark(name)?;
                json::write_string(&mut out, name);
                out.push(b':');
            }
            Step::Value(JValue::Array(items)) => {
                out.push(b'[');
                steps.push(Step::Byte(b']'));
                for (index, item) in items.iter().enumerate().rev() {
                    steps.push(Step::Value(item));
                    if index > 0 {
                        steps.push(Step::Byte(b','));
                    }
                }
            }
            Step::Value(value) if long_numbers::digits(value).is_some() => {
                out.extend(long_numbers::digits(value).unwrap_or_default().bytes());
            }
            Step::Value(JValue::Object(members)) => {
                out.push(b'{');
                steps.push(Step::Byte(b'}'));
                let defined: Vec<_> = members.iter().filter(|(_, value)| !value.is_undefined()).collect();
                for (index, (name, value)) in defined.into_iter().enumerate().rev() {
                    steps.push(Step::Value(value));
                    steps.push(Step::Name(name));
                    if index > 0 {
                        steps.push(Step::Byte(b','));
                    }
                }
            }
            Step::Value(JValue::Null | JValue::Undefined) => out.extend_from_slice(b"null"),
            Step::Value(JValue::Bool(bool)) => out.extend_from_slice(if *bool { b"true" } else { b"false" }),
            Step::Value(JValue::Number(number)) if let Some(spelling) = numbers.spelling(*number) => {
                out.extend_from_slice(spelling.as_bytes());
            }
            // With an exponent, a receiver would take a round amount of 24 digits for a double.
            Step::Value(JValue::Number(number)) if (1e21..1e80).contains(&number.abs()) => {
                out.extend_from_slice(number.to_string().as_bytes());
            }
            Step::Value(JValue::Number(number)) => out.extend_from_slice(number_text(*number)?.as_bytes()),
            Step::Value(JValue::String(text)) => raw_json::write(&mut out, text, bounds.json)?,
            // As JSONata itself writes functions and regular expressions.
            Step::Value(_) => out.extend_from_slice(b"\"\""),
        }
        if out.len() > bounds.result_bytes_max {
            return Err(EvaluationError::new(format!(
                "the result must have at most {} bytes",
                bounds.result_bytes_max
            )));
        }
    }
    Ok(out)
}

/// The shortest text that is this double, in the form of JSON.
fn number_text(number: f64) -> Result<String, EvaluationError> {
    match number {
        _ if !number.is_finite() => Err(EvaluationError::new("the result contains a number that is not finite")),
        _ if number == 0.0 => Ok("0".to_owned()),
        _ if (1e-6..1e21).contains(&number.abs()) => Ok(number.to_string()),
        _ => Ok(format!("{number:e}")),
    }
}

#[cfg(test)]
mod tests;
