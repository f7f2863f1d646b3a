//! The AWS identity of a worker, for SQS and SNS, and as `awsIam` for databases and Kafka.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::check::Checker;

/// A login with the AWS identity of the worker.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct AwsIamSpec {
    /// AWS region. Default: the one in the host name.
    #[schemars(length(min = 1, max = 63))]
    pub region: Option<String>,
    /// IAM role to assume. Default: use the credentials of the worker as they are.
    #[schemars(length(min = 1, max = 2048))]
    pub role_arn: Option<String>,
}

/// The credentials of the worker or of a role, in a region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwsIdentity {
    /// Region.
    pub region: String,
    /// Role to assume.
    pub role_arn: Option<String>,
}

impl AwsIamSpec {
    /// The region in a host name of AWS, such as `shop.abc.eu-west-1.rds.amazonaws.com`.
    pub(crate) fn region_of_host(host: &str) -> Option<&str> {
        let labels = [".amazonaws.com", ".amazonaws.com.cn", ".api.aws"].iter().find_map(|it| host.strip_suffix(it))?;
        // Labels further left are chosen by users.
        labels.rsplit('.').take(3).find(|label| {
            let parts: Vec<&str> = label.split('-').collect();
            parts.len() >= 3 && parts.last().is_some_and(|number| number.parse::<u8>().is_ok())
        })
    }

    /// `implied` is the region in the field `origin`, if that has one.
    pub(crate) fn check(
        &self,
        checker: &Checker<'_>,
        at: &str,
        origin: &str,
        implied: Option<&str>,
    ) -> Option<AwsIdentity> {
        let is_role = |arn: &str| {
            let parts: Vec<&str> = arn.splitn(6, ':').collect();
            matches!(parts[..], ["arn", _, "iam", "", _, resource] if resource.starts_with("role/"))
        };
        if self.role_arn.as_deref().is_some_and(|arn| !is_role(arn)) {
            checker.error(&format!("{at}.roleArn"), "must be like arn:aws:iam::123456789012:role/queuebox");
        }
        let at = format!("{at}.region");
        let Some(region) = self.region.as_deref().or(implied) else {
            checker.error_with_hint(&at, "required", &format!("{origin} names no region"));
            return None;
        };
        if !region.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-') {
            checker.error(&at, format!("invalid region {region:?}: must be like eu-west-1"));
        } else if let Some(implied) = implied.filter(|implied| *implied != region) {
            checker.error_with_hint(&at, &format!("{origin} is in {implied}"), "remove region");
        }
        Some(AwsIdentity { region: region.to_owned(), role_arn: self.role_arn.clone() })
    }
}
