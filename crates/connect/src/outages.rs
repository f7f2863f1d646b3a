//! Outages of a part of a broker, such as a partition or the stream of a subject.
//!
//! A connector refuses a message only for its own content or size. Every other error of the broker is an outage, so that
//! an unknown code makes no dead letter. The engine holds the messages of the part, and probes it.

use queuebox_core::{
    Class, Fault, FaultCode,
    ports::{Delivery, Destination},
};

/// The code of a connection that has ended before the broker has responded.
pub const CONNECTION_LOST: FaultCode = FaultCode::Other("connection_lost");

/// A larger message may get no response because of its size: it takes too long, or the broker hangs up.
const SMALL_BYTES_MAX: usize = 1 << 20;

/// Marks a broker's error as an outage, unless the message may be to blame, and adds the name of its part.
pub fn locate_outage(destination: &impl Destination, delivery: &Delivery, mut fault: Fault) -> Fault {
    let got_no_response = fault.code == FaultCode::Timeout || fault.code == CONNECTION_LOST;
    let may_be_too_large = got_no_response && delivery.payload.len() > SMALL_BYTES_MAX;
    fault.is_outage = !matches!(fault.class, Class::Refused | Class::NotConnected) && !may_be_too_large;
    if fault.is_outage {
        fault.part = destination.part_of(delivery).map(Into::into);
    }
    fault
}

#[cfg(test)]
mod tests {
    use queuebox_conformance::destination::delivery;

    use super::*;

    struct SilentBroker;

    #[async_trait::async_trait]
    impl Destination for SilentBroker {
        fn kind(&self) -> &'static str {
            "memory"
        }

        async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
            Err(locate_outage(self, &delivery, Fault::ambiguous(FaultCode::Timeout, "no response")))
        }

        fn part_of(&self, _: &Delivery) -> Option<String> {
            Some("orders".to_owned())
        }

        async fn probe(&self) -> Result<(), Fault> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn an_outage_names_its_part() {
        let fault = SilentBroker.publish(delivery(0)).await.unwrap_err();
        assert_eq!((fault.is_outage, fault.part.as_deref()), (true, Some("orders")));
    }

    #[test]
    fn only_a_refusal_blames_a_small_message() {
        let is_outage = |fault| locate_outage(&SilentBroker, &delivery(0), fault).is_outage;
        assert!(is_outage(Fault::transient("unheard_of", "")));
        assert!(is_outage(Fault::ambiguous(CONNECTION_LOST, "")));
        assert!(!is_outage(Fault::refused("too_large", "")));
    }

    #[tokio::test]
    async fn a_large_message_pays_for_its_time_out() {
        let large = Delivery { payload: vec![0; SMALL_BYTES_MAX + 1].into(), ..delivery(0) };
        let fault = SilentBroker.publish(large).await.unwrap_err();
        assert_eq!((fault.is_outage, fault.part), (false, None));
    }
}
