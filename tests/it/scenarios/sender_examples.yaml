# What the sender of each file in deploy/examples/senders sends. sender_examples.py adds the credentials.
#
# In an event, @N is its number and @TRY that of the attempt. `status` is the only one that the sender accepts, if it
# does not accept every 2xx. With `hasNoId`, a repeat cannot be told from a new event. A handshake with `isOpen` has no
# credentials. `keyless` is a body that lacks a part of its key, and `untyped` one without an event type.
adyen:
  untyped: '{"live":"false"}'
  topic: adyen.AUTHORISATION
  body: '{"live":"false","notificationItems":[{"NotificationRequestItem":{"eventCode":"AUTHORISATION","pspReference":"P@N","merchantReference":"order-7","success":"true"}}]}'
app-store:
  topic: app-store
  body: '{"signedPayload":"header.payload@N.signature"}'
event-grid:
  topic: event-grid.Microsoft.Storage.BlobCreated
  headers: {aeg-event-type: Notification, aeg-delivery-count: "@TRY"}
  body: '[{"id":"e-@N","subject":"/a","eventType":"Microsoft.Storage.BlobCreated","data":{"validationCode":"of an event"}}]'
  handshake:
    headers: {aeg-event-type: SubscriptionValidation}
    body: '[{"id":"v","eventType":"Microsoft.EventGrid.SubscriptionValidationEvent","data":{"validationCode":"c-1"}}]'
    response: '{"validationResponse":"c-1"}'
event-grid-cloudevents:
  topic: event-grid-cloudevents.Microsoft.Storage.BlobCreated
  headers: {Content-Type: application/cloudevents+json; charset=utf-8}
  body: '{"specversion":"1.0","id":"e-@N","source":"/a","type":"Microsoft.Storage.BlobCreated","data":{"api":"PutBlob"}}'
  handshake: {method: OPTIONS, headers: {WebHook-Request-Origin: eventgrid.azure.net}, isOpen: true}
github:
  topic: github.push
  headers: {X-GitHub-Delivery: d-@N, X-GitHub-Event: push}
  body: '{"repository":{"full_name":"acme/shop"},"ref":"refs/heads/zo\u00eb"}'
gitlab:
  topic: gitlab.push
  headers: {Idempotency-Key: k-@N, X-Gitlab-Event: Push Hook, X-Gitlab-Webhook-UUID: u-@N-@TRY}
  body: '{"object_kind":"push","project":{"id":15}}'
hubspot:
  keyless: '{"portalId":3,"objectId":7,"objectType":"DEAL"}'
  topic: hubspot.contact.creation
  body: '[{"eventId":1,"subscriptionId":2,"portalId":3,"occurredAt":1700000000123,"subscriptionType":"contact.creation","attemptNumber":@TRY,"objectId":@N}]'
jira:
  topic: "jira.jira:issue_updated"
  status: 200
  headers: {X-Atlassian-Webhook-Identifier: "@N"}
  body: '{"timestamp":1700000000123,"webhookEvent":"jira:issue_updated","issue":{"id":"10001"}}'
linear:
  topic: linear.Issue
  status: 200
  headers: {Linear-Delivery: d-@N, Linear-Event: Issue}
  body: '{"action":"update","type":"Issue","data":{"id":"i-1"},"webhookTimestamp":170000000000@TRY}'
mailgun:
  keyless: '{"event-data":{"id":"same","event":"delivered"}}'
  topic: mailgun.delivered
  status: 200
  body: '{"signature":{"token":"t@TRY"},"event-data":{"id":"same","timestamp":170@N000000.3295743,"event":"delivered","recipient":"a@example.com","message":{"headers":{"message-id":"m-1"}}}}'
meta:
  topic: meta.page
  status: 200
  body: '{"object":"page","entry":[{"id":"1","time":170000000000@N}]}'
  handshake: {method: GET, query: "hub.mode=subscribe&hub.challenge=11&hub.verify_token=@TOKEN", response: "11"}
microsoft-graph:
  topic: microsoft-graph.updated
  hasNoId: true
  body: '{"value":[{"subscriptionId":"s-1","changeType":"updated","resource":"users/@N"}]}'
  handshake: {query: "validationToken=Validation%3a+%3Cb%3E", response: "Validation: <b>"}
mollie:
  topic: mollie
  status: 200
  hasNoId: true
  query: order=7
  headers: {Content-Type: application/x-www-form-urlencoded}
  body: id=tr_1
paddle:
  topic: paddle.transaction.paid
  status: 200
  body: '{"event_id":"evt_@N","event_type":"transaction.paid","data":{"id":"txn_1"}}'
paypal:
  topic: paypal.PAYMENT.CAPTURE.COMPLETED
  body: '{"id":"WH-@N","event_type":"PAYMENT.CAPTURE.COMPLETED","resource":{"id":"c-1"}}'
plaid:
  topic: plaid.ITEM
  status: 200
  hasNoId: true
  body: '{"webhook_type":"ITEM","webhook_code":"WEBHOOK_UPDATE_ACKNOWLEDGED","item_id":"i-1","new_webhook_url":"https://hooks.example.com/inbox/plaid?token=@SECRET"}'
pubsub:
  topic: pubsub
  body: '{"deliveryAttempt":@TRY,"message":{"data":"e30=","messageId":"@N"},"subscription":"projects/p/subscriptions/s"}'
sendgrid:
  topic: sendgrid.open
  body: '[{"sg_event_id":"e-@N","sg_message_id":"m-1","event":"open"}]'
shopify:
  topic: shopify.orders/paid
  status: 200
  headers: {X-Shopify-Webhook-Id: w-@N, X-Shopify-Topic: orders/paid, X-Shopify-Shop-Domain: acme.myshopify.com}
  body: '{"id":820982911946154508}'
slack:
  topic: slack
  status: 200
  body: '{"type":"event_callback","event_id":"Ev@N","event":{"type":"message","channel":"C1"}}'
  handshake: {body: '{"type":"url_verification","challenge":"c-1"}', response: c-1}
sns:
  topic: sns.Notification
  headers: {Content-Type: text/plain; charset=UTF-8, x-amz-sns-message-id: m-@N, x-amz-sns-message-type: Notification}
  body: '{"Type":"Notification","MessageId":"m-@N","Message":"Hello"}'
square:
  topic: square.payment.updated
  body: '{"merchant_id":"M1","type":"payment.updated","event_id":"e-@N","data":{"id":"p-1"}}'
stripe:
  topic: stripe.invoice.paid
  body: '{"object":"event","id":"evt_@N","type":"invoice.paid","pending_webhooks":@TRY,"data":{"object":{"id":"in_1","name":"Zoë"}}}'
svix:
  topic: svix.user.created
  headers: {svix-id: msg_@N}
  body: '{"type":"user.created","data":{"id":"user_1"}}'
trello:
  topic: trello.updateCard
  status: 200
  body: '{"action":{"id":"a-@N","type":"updateCard"},"model":{"id":"b-1"}}'
  handshake: {method: HEAD, isOpen: true}
twilio:
  topic: twilio
  status: 200
  query: order=4711&note=a%20b
  headers: {Content-Type: application/x-www-form-urlencoded, I-Twilio-Idempotency-Token: t-@N}
  body: MessageSid=SM1&Body=Hello+@N
woocommerce:
  topic: woocommerce.order.updated
  hasNoId: true
  headers: {X-WC-Webhook-Topic: order.updated, X-WC-Webhook-Delivery-ID: same}
  body: '{"id":@N,"customer_note":"&webhook_id=1&"}'
  handshake: {headers: {Content-Type: application/x-www-form-urlencoded}, body: webhook_id=1, isOpen: true}
xero:
  topic: xero.INVOICE
  status: 200
  body: '{"events":[{"resourceId":"r-1","eventDateUtc":"2026-01-01T00:00:0@N.123","eventType":"UPDATE","eventCategory":"INVOICE"}],"firstEventSequence":@N,"lastEventSequence":@N,"entropy":"E@TRY"}'
  handshake: {body: '{"events":[],"firstEventSequence":0,"lastEventSequence":0,"entropy":"E"}'}
zendesk:
  topic: "zendesk.zen:event-type:ticket.created"
  body: '{"type":"zen:event-type:ticket.created","id":"e-@N","subject":"zen:ticket:7"}'
zoom:
  topic: zoom.meeting.started
  status: 200
  body: '{"event":"meeting.started","event_ts":170000000000@N,"payload":{"object":{"id":"7"}}}'
  handshake:
    body: '{"event":"endpoint.url_validation","payload":{"plainToken":"plain"}}'
    response: '{"encryptedToken":"e1b05265ed916fe571d27b7ad0564374108e0aed47a2aab6f8e9a8175898c5db","plainToken":"plain"}'
