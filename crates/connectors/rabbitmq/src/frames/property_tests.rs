//! Generated frames, judged by the parser of the client library.

use base64::{Engine, engine::general_purpose::STANDARD};
use lapin::protocol::basic::parse_properties;
use proptest::{collection::vec, option, prelude::*, sample::select, test_runner::RngSeed};

use super::{BODY, CONTENT_HEADER, DELIVER, FRAME_END, Frames, GET_OK, HEAD_BYTES, HEARTBEAT, METHOD, UNDECODABLE};

/// Class, weight and size of the body, which come before the properties.
const CONTENT_HEAD: [u8; 12] = [0; 12];

/// A part of a frame as the broker sends it, and as the client library must get it.
#[derive(Debug, Clone, Default)]
struct Part {
    sent: Vec<u8>,
    expected: Vec<u8>,
}

impl Part {
    fn unchanged(bytes: &[u8]) -> Self {
        Self { sent: bytes.to_vec(), expected: bytes.to_vec() }
    }

    fn joined(parts: impl IntoIterator<Item = Self>) -> Self {
        let (sent, expected): (Vec<_>, Vec<_>) = parts.into_iter().map(|part| (part.sent, part.expected)).unzip();
        Self { sent: sent.concat(), expected: expected.concat() }
    }

    /// The part behind `prefix` and its size.
    fn sized(self, prefix: &[u8]) -> Self {
        let sized = |bytes: &[u8]| [prefix, &u32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat();
        Self { sent: sized(&self.sent), expected: sized(&self.expected) }
    }

    fn framed(self, kind: u8) -> Self {
        Self::joined([self.sized(&[kind, 0, 1]), Self::unchanged(&[FRAME_END])])
    }
}

fn bytes(sizes: std::ops::Range<usize>) -> impl Strategy<Value = Vec<u8>> {
    vec(any::<u8>(), sizes)
}

fn fixed(size: usize) -> BoxedStrategy<Part> {
    bytes(size..size + 1).prop_map(|bytes| Part::unchanged(&bytes)).boxed()
}

fn short_string() -> BoxedStrategy<Part> {
    let short = |bytes: &[u8]| [&[u8::try_from(bytes.len()).unwrap()], bytes].concat();
    let text = "[a-zü€]{0,8}".prop_map(move |text| Part::unchanged(&short(text.as_bytes())));
    let binary = bytes(0..8).prop_map(move |mut bytes| {
        bytes.push(0xff);
        Part { sent: short(&bytes), expected: short(format!("base64:{}", STANDARD.encode(&bytes)).as_bytes()) }
    });
    prop_oneof![4 => text, 1 => binary].boxed()
}

fn entries(value: impl Strategy<Value = Part>) -> impl Strategy<Value = Part> {
    vec((short_string(), value).prop_map(|(name, value)| Part::joined([name, value])), 0..4).prop_map(Part::joined)
}

fn value() -> impl Strategy<Value = Part> {
    let kinds = [("V", 0), ("tbB", 1), ("sUu", 2), ("Iif", 4), ("D", 5), ("LldT", 8)];
    let kinds = kinds.into_iter().flat_map(|(kinds, size)| kinds.bytes().map(move |kind| (kind, size)));
    let number = (select(Vec::from_iter(kinds)), bytes(8..9))
        .prop_map(|((kind, size), bytes)| Part::unchanged(&[&[kind], &bytes[..size]].concat()));
    let string = (select(&b"Sx"[..]), bytes(0..8)).prop_map(|(kind, bytes)| Part::unchanged(&bytes).sized(&[kind]));
    prop_oneof![3 => number, 1 => string].prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(|values| Part::joined(values).sized(b"A")),
            entries(inner).prop_map(|entries| entries.sized(b"F")),
        ]
    })
}

/// The flags and the properties of a message.
fn properties() -> impl Strategy<Value = Part> {
    let property = |place| match place {
        2 => entries(value()).prop_map(|entries| entries.sized(b"")).boxed(),
        3 | 4 => fixed(1),
        9 => fixed(8),
        _ => short_string(),
    };
    Vec::from_iter((0..14).map(|place| option::of(property(place)))).prop_map(|properties| {
        let flags = properties.iter().fold(0u16, |flags, property| (flags << 1) | u16::from(property.is_some())) << 2;
        Part::joined([Part::unchanged(&flags.to_be_bytes())].into_iter().chain(properties.into_iter().flatten()))
    })
}

fn content_header(properties: Part) -> Part {
    Part::joined([Part::unchanged(&CONTENT_HEAD), properties]).framed(CONTENT_HEADER)
}

fn frame() -> impl Strategy<Value = Part> {
    let deliver = (Just(Part::unchanged(&DELIVER)), short_string(), fixed(9), short_string(), short_string());
    let get_ok = (Just(Part::unchanged(&GET_OK)), fixed(9), short_string(), short_string(), fixed(4));
    prop_oneof![
        deliver.prop_map(|parts| Part::joined(<[Part; 5]>::from(parts)).framed(METHOD)),
        get_ok.prop_map(|parts| Part::joined(<[Part; 5]>::from(parts)).framed(METHOD)),
        properties().prop_map(content_header),
        bytes(0..20).prop_map(|body| Part::unchanged(&body).framed(BODY)),
        Just(Part::default().framed(HEARTBEAT)),
    ]
}

/// Rewrites `input` as the transport does, when each read brings up to `read_size` bytes.
fn rewritten(input: &[u8], read_size: usize, frame_max: usize) -> Vec<u8> {
    let (mut frames, mut unused, mut output) = (Frames::default(), Vec::new(), Vec::new());
    for read in input.chunks(read_size) {
        unused.extend_from_slice(read);
        let used = frames.rewrite(&unused, &mut output, frame_max);
        unused.drain(..used);
    }
    output
}

fn parsed(content_header: &[u8]) -> Option<lapin::BasicProperties> {
    let (rest, properties) =
        parse_properties(&content_header[HEAD_BYTES + CONTENT_HEAD.len()..content_header.len() - 1]).ok()?;
    rest.is_empty().then_some(properties)
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::with_cases(300)
    })]

    #[test]
    fn only_short_strings_that_are_not_utf8_change_however_the_bytes_are_read(
        frames in vec(frame(), 1..5).prop_map(Part::joined),
        read_size in prop_oneof![1..40usize, Just(usize::MAX)],
    ) {
        prop_assert_eq!(rewritten(&frames.sent, read_size, 0), frames.expected);
    }

    #[test]
    fn damaged_properties_become_ones_that_the_library_parses(
        properties in properties(),
        damages in vec((any::<prop::sample::Index>(), any::<u8>()), 0..3),
    ) {
        let mut damaged = properties.sent;
        for (place, byte) in damages {
            *place.get_mut(&mut damaged) = byte;
        }
        let input = content_header(Part::unchanged(&damaged)).sent;
        let output = rewritten(&input, usize::MAX, 0);
        prop_assert!(parsed(&output).is_some());
        prop_assert!(parsed(&input).is_none() || output == input);
    }

    #[test]
    fn headers_give_way_when_base64_makes_a_frame_too_large(names in 45..62usize, frame_max in 4096..5000usize) {
        let entry = [&[64][..], &[0xff; 64], b"V"].concat();
        let headers = Part::unchanged(&entry.repeat(names)).sized(&[0x20, 0]);
        let input = content_header(headers).sent;
        let output = rewritten(&input, usize::MAX, frame_max);
        prop_assert!(output.len() <= frame_max);
        let fits = rewritten(&input, usize::MAX, 0).len() <= frame_max;
        let properties = parsed(&output).unwrap();
        let has_reason = properties.cluster_id().as_ref().is_some_and(|it| it.as_str().starts_with(UNDECODABLE));
        prop_assert_eq!((properties.headers().is_some(), has_reason), (fits, !fits));
    }
}

#[test]
fn flags_of_no_property_stay() {
    let input = content_header(Part::unchanged(&[0, 0b11])).sent;
    assert_eq!(rewritten(&input, usize::MAX, 0), input);
}
