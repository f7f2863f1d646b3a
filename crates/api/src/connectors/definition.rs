//! What a connector defines, and the types that are made from the lists of connectors.

use std::time::Duration;

use serde_json::Value;

use crate::check::{Checker, source::Attributes};

/// Default of `timeout`. It may exceed `outbox.claimTimeout`: the lease is renewed while a publish runs.
pub(super) const PUBLISH_TIMEOUT: Duration = Duration::from_secs(30);

/// A checked destination, with all defaults filled in.
pub(super) trait DestinationDefinition: Sized {
    /// Its fields in a manifest.
    type Spec;

    /// Default of `limits.maxInFlight`, if it is not that of the Relay.
    const MAX_IN_FLIGHT: Option<u32> = None;

    /// Reports all problems to `checker`. After a problem, the result is not used and may be `None`.
    fn check(checker: &Checker<'_>, spec: &Self::Spec) -> Option<Self>;

    /// Where it sends, without credentials.
    fn endpoint(&self) -> String;

    /// The same as a manifest says it, which may be invalid.
    fn endpoint_in(spec: &Value) -> Option<&str>;
}

/// A checked source, with all defaults filled in.
pub(super) trait SourceDefinition: Sized {
    /// Its fields in a manifest.
    type Spec;

    /// Like [`DestinationDefinition::check`]. Also tells `source` which headers contain the attributes of a message.
    fn check(checker: &Checker<'_>, spec: &Self::Spec, source: &mut Attributes<'_>) -> Option<Self>;
}

/// What both lists define: a struct with a field for each connector, and an enum of the checked values.
macro_rules! connectors {
    ($specs:ident, $connector:ident, $($(#[$doc:meta])* $field:ident: $spec:ty => $variant:ident($checked:ty),)+) => {
        /// The fields of a spec that select its connector.
        #[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[schemars(description = "")]
        pub struct $specs {
            $($(#[$doc])* #[serde(skip_serializing_if = "Option::is_none")] pub $field: Option<$spec>,)+
        }

        /// A checked connector.
        #[derive(Debug, Clone, PartialEq)]
        #[allow(clippy::large_enum_variant, reason = "there is one value for each manifest")]
        pub enum $connector {
            $($(#[$doc])* $variant($checked),)+
        }

        impl $connector {
            /// The names of all kinds, which are also their fields in a manifest.
            pub const KINDS: &[&str] = &[$(stringify!($field)),+];

            /// The name of its kind.
            pub fn kind(&self) -> &'static str {
                match self {
                    $(Self::$variant(_) => stringify!($field),)+
                }
            }

            /// The kind that a spec selects. The spec may be invalid.
            pub fn kind_in(spec: &serde_json::Value) -> Option<&'static str> {
                Self::KINDS.iter().copied().find(|kind| spec.get(kind).is_some())
            }
        }

        impl $specs {
            pub(crate) fn check_exactly_one(&self, checker: &crate::check::Checker<'_>) {
                checker.exactly_one("spec", &[$((stringify!($field), self.$field.is_some())),+]);
            }
        }
    };
}

/// Defines `DestinationConnectorSpec` and `DestinationConnector`.
macro_rules! destinations {
    ($($(#[$doc:meta])* $field:ident: $spec:ty => $variant:ident($checked:ty),)+) => {
        use self::definition::DestinationDefinition;

        definition::connectors! {
            DestinationConnectorSpec, DestinationConnector, $($(#[$doc])* $field: $spec => $variant($checked),)+
        }

        impl DestinationConnectorSpec {
            /// Checks each connector that is set.
            pub(crate) fn check(&self, checker: &crate::check::Checker<'_>) -> Option<DestinationConnector> {
                let set = [$(
                    self.$field.as_ref().and_then(|it| <$checked>::check(checker, it)).map(DestinationConnector::$variant)
                ),+];
                set.into_iter().flatten().next_back()
            }
        }

        impl DestinationConnector {
            /// Where it sends, for users: no credentials, no parameters.
            pub fn endpoint(&self) -> String {
                match self {
                    $(Self::$variant(it) => it.endpoint(),)+
                }
            }

            /// Where a spec says that it sends. The spec may be invalid, so what may contain credentials is left out.
            pub fn endpoint_in(spec: &serde_json::Value) -> Option<&str> {
                let set = [$(spec.get(stringify!($field)).map(<$checked>::endpoint_in)),+];
                set.into_iter().flatten().next()?.filter(|endpoint| !endpoint.contains('@'))
            }

            /// Default of `limits.maxInFlight`, if it is not that of the Relay.
            pub(crate) fn default_max_in_flight(&self) -> Option<u32> {
                match self {
                    $(Self::$variant(_) => <$checked>::MAX_IN_FLIGHT,)+
                }
            }
        }
    };
}

/// Defines `SourceConnectorSpec` and `SourceConnector`.
macro_rules! sources {
    ($($(#[$doc:meta])* $field:ident: $spec:ty => $variant:ident($checked:ty),)+) => {
        use self::definition::SourceDefinition;

        definition::connectors! {
            SourceConnectorSpec, SourceConnector, $($(#[$doc])* $field: $spec => $variant($checked),)+
        }

        impl SourceConnector {
            pub fn source_kind(&self) -> queuebox_core::settings::SourceKind {
                match self {
                    $(Self::$variant(_) => queuebox_core::settings::SourceKind::$variant,)+
                }
            }
        }

        impl SourceConnectorSpec {
            /// Checks each connector that is set.
            pub(crate) fn check(
                &self,
                checker: &crate::check::Checker<'_>,
                source: &mut crate::check::source::Attributes<'_>,
            ) -> Option<SourceConnector> {
                let set = [$(
                    self.$field.as_ref().and_then(|it| <$checked>::check(checker, it, source)).map(SourceConnector::$variant)
                ),+];
                set.into_iter().flatten().next_back()
            }
        }
    };
}

pub(super) use {connectors, destinations, sources};
