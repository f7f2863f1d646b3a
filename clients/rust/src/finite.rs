//! Finds NaN and infinity in a payload, which `serde_json` would write as `null`.

use serde::{
    Serialize, Serializer,
    ser::{self, Error as _},
};
use serde_json::{Error, Result};

/// Like [`serde_json::to_string`], but refuses a number that JSON cannot hold.
pub(crate) fn to_json(payload: &impl Serialize) -> Result<String> {
    let json = serde_json::to_string(payload)?;
    if json.contains("null") {
        payload.serialize(Finite)?;
    }
    Ok(json)
}

/// Visits a value, and writes nothing.
struct Finite;

/// Methods for values without a float in them.
macro_rules! accept {
    ($($method:ident($($parameter:ty),*);)*) => {
        $(fn $method(self $(, _: $parameter)*) -> Result<()> { Ok(()) })*
    };
}

/// Methods that begin a value with parts.
macro_rules! enter {
    ($($method:ident($($parameter:ty),*);)*) => {
        $(fn $method(self $(, _: $parameter)*) -> Result<Self> { Ok(self) })*
    };
}

/// Methods whose last parameter is a value to visit.
macro_rules! visit {
    ($receiver:ty: $($method:ident($($parameter:ty),*);)*) => {
        $(fn $method<T: Serialize + ?Sized>(self: $receiver, $(_: $parameter,)* value: &T) -> Result<()> {
            value.serialize(Finite)
        })*
    };
}

impl Serializer for Finite {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fn serialize_f32(self, value: f32) -> Result<()> {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Result<()> {
        if value.is_finite() {
            Ok(())
        } else {
            Err(Error::custom(format!("JSON cannot hold {value}: pass a finite number or None")))
        }
    }

    accept! {
        serialize_bool(bool); serialize_char(char); serialize_str(&str); serialize_bytes(&[u8]);
        serialize_i8(i8); serialize_i16(i16); serialize_i32(i32); serialize_i64(i64); serialize_i128(i128);
        serialize_u8(u8); serialize_u16(u16); serialize_u32(u32); serialize_u64(u64); serialize_u128(u128);
        serialize_none(); serialize_unit(); serialize_unit_struct(&'static str);
        serialize_unit_variant(&'static str, u32, &'static str);
    }

    enter! {
        serialize_seq(Option<usize>);
        serialize_tuple(usize);
        serialize_tuple_struct(&'static str, usize);
        serialize_tuple_variant(&'static str, u32, &'static str, usize);
        serialize_map(Option<usize>);
        serialize_struct(&'static str, usize);
        serialize_struct_variant(&'static str, u32, &'static str, usize);
    }

    visit! { Self:
        serialize_some();
        serialize_newtype_struct(&'static str);
        serialize_newtype_variant(&'static str, u32, &'static str);
    }
}

/// Implements the traits that take the parts of a value.
macro_rules! parts {
    ($($name:ident { $($methods:tt)* })*) => {
        $(impl ser::$name for Finite {
            type Ok = ();
            type Error = Error;

            visit! { &mut Self: $($methods)* }
            accept! { end(); }
        })*
    };
}

parts! {
    SerializeSeq { serialize_element(); }
    SerializeTuple { serialize_element(); }
    SerializeTupleStruct { serialize_field(); }
    SerializeTupleVariant { serialize_field(); }
    SerializeMap { serialize_key(); serialize_value(); }
    SerializeStruct { serialize_field(&'static str); }
    SerializeStructVariant { serialize_field(&'static str); }
}
