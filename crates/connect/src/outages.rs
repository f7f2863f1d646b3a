//! Outages of a part of a broker, such as a partition or the stream of a subject.
//!
//! The engine holds the messages of such a part, and probes it. It needs the name of the part for that.

use queuebox_core::{
    Fault, FaultCode,
    ports::{Delivery, Destination},
};

/// A larger message may get no response in time because of its size.
const SMALL_BYTES_MAX: usize = 1 << 20;

/// Adds the name of its part to the fault of an outage. The time-out of a large message is no outage.
pub fn locate_outage(destination: &impl Destination, delivery: &Delivery, mut fault: Fault) -> Fault {
    fault.is_outage &= fault.code != FaultCode::Timeout || delivery.payload.len() <= SMALL_BYTES_MAX;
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
            Err(locate_outage(
                self,
                &delivery,
                Fault { is_outage: true, ..Fault::ambiguous(FaultCode::Timeout, "no response") },
            ))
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

    #[tokio::test]
    async fn a_large_message_pays_for_its_time_out() {
        let large = Delivery { payload: vec![0; SMALL_BYTES_MAX + 1].into(), ..delivery(0) };
        let fault = SilentBroker.publish(large).await.unwrap_err();
        assert_eq!((fault.is_outage, fault.part), (false, None));
    }
}
