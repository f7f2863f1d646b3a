-- Health of a Relay, Destination or Source for Argo CD. It goes into the ConfigMap argocd-cm:
--   resource.customizations: |
--     queuebox.io/*:
--       health.lua: |
--         (this file)
-- Deliveries count only if a rollout has broken them: a receiver that is down must not turn a deployment red.
local metadata = obj.metadata or {}
local status = obj.status or {}

local found = {}
for _, condition in ipairs(status.conditions or {}) do
  found[condition.type] = condition
end

-- Of a Relay that the operator leaves alone, no generation is ever seen.
if found.Paused ~= nil and found.Paused.reason == "PausedByAnnotation" then
  return { status = "Suspended", message = found.Paused.message }
end
if status.observedGeneration ~= metadata.generation then
  return { status = "Progressing", message = "The operator has not seen this generation yet" }
end

local function is(kind, value)
  return found[kind] ~= nil and found[kind].status == value
end

if is("Stalled", "True") then
  return { status = "Degraded", message = found.Stalled.message }
end
if is("Ready", "False") and found.Ready.reason == "NoReadyWorkers" then
  return { status = "Degraded", message = found.Ready.message }
end
if is("Warning", "True") and found.Warning.reason == "FailingSinceRollout" then
  return { status = "Degraded", message = found.Warning.message }
end
if is("Paused", "True") then
  return { status = "Suspended", message = found.Paused.message }
end
if is("Ready", "True") then
  return { status = "Healthy", message = is("Warning", "True") and found.Warning.message or found.Ready.message }
end
if found.Ready ~= nil then
  return { status = "Progressing", message = found.Ready.message }
end
return { status = "Progressing", message = "Waiting for the operator" }
