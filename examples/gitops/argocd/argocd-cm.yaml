# Argo CD health checks for RheaCluster, RheaStore, RheaKeyspace, RheaData, RheaUser and RheaBackup. Merge `data` into the existing argocd-cm ConfigMap:
#   kubectl -n argocd patch configmap argocd-cm --patch-file examples/gitops/argocd/argocd-cm.yaml
# operator/src/api/gitops.test.ts runs these scripts.
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
  namespace: argocd
  labels:
    app.kubernetes.io/name: argocd-cm
    app.kubernetes.io/part-of: argocd
data:
  resource.customizations.health.rheakv.io_RheaCluster: |
    local status = obj.status
    if status == nil or status.conditions == nil or status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "the operator has not looked at this generation yet" }
    end
    local conditions = {}
    for _, condition in ipairs(status.conditions) do
      conditions[condition.type] = condition
    end
    local function is(kind, value)
      return conditions[kind] ~= nil and conditions[kind].status == value
    end
    local function message(kind)
      return conditions[kind] ~= nil and conditions[kind].message or ""
    end
    if is("Ready", "True") then
      return { status = "Healthy", message = message("Ready") }
    end
    if obj.spec.suspend then
      return { status = "Suspended", message = "suspended: the data are kept" }
    end
    if is("QuorumHealthy", "False") then
      return { status = "Degraded", message = message("QuorumHealthy") }
    end
    if is("Stalled", "True") then
      return { status = "Degraded", message = message("Stalled") }
    end
    if obj.spec.mode == "Paused" or obj.spec.mode == "Plan" then
      return { status = "Suspended", message = "mode " .. obj.spec.mode .. ": " .. message("Ready") }
    end
    if is("Blocked", "True") then
      return { status = "Progressing", message = message("Blocked") }
    end
    return { status = "Progressing", message = message("Ready") }
  resource.customizations.health.rheakv.io_RheaStore: |
    local status = obj.status
    if status == nil or status.state == nil then
      return { status = "Progressing", message = "the operator has not looked at it yet" }
    end
    local message = status.state
    if status.message ~= nil and status.message ~= "" then
      message = message .. ": " .. status.message
    end
    if status.state == "Dead" or status.state == "Down" then
      return { status = "Degraded", message = message }
    end
    if status.state == "Up" and status.ready then
      return { status = "Healthy", message = message }
    end
    return { status = "Progressing", message = message }
  resource.customizations.health.rheakv.io_RheaKeyspace: |
    local status = obj.status
    local health = { status = "Progressing", message = "the operator has not looked at this generation yet" }
    if status == nil or status.conditions == nil or status.observedGeneration ~= obj.metadata.generation then
      return health
    end
    for _, condition in ipairs(status.conditions) do
      if condition.type == "Stalled" and condition.status == "True" then
        return { status = "Degraded", message = condition.message }
      end
      if condition.type == "Ready" then
        health.message = condition.message
        if condition.status == "True" then
          health.status = "Healthy"
        elseif condition.reason == "ClusterPaused" then
          health.status = "Suspended"
        end
      end
    end
    return health
  resource.customizations.health.rheakv.io_RheaBackup: |
    local status = obj.status or {}
    local health = { Completed = "Healthy", Failed = "Degraded" }
    return { status = health[status.phase or ""] or "Progressing", message = status.error or status.id or "" }
  resource.customizations.health.rheakv.io_RheaData: |
    local status = obj.status
    local health = { status = "Progressing", message = "the operator has not looked at this generation yet" }
    if status == nil or status.conditions == nil or status.observedGeneration ~= obj.metadata.generation then
      return health
    end
    for _, condition in ipairs(status.conditions) do
      if condition.type == "Stalled" and condition.status == "True" then
        return { status = "Degraded", message = condition.message }
      end
      if condition.type == "Ready" then
        health.message = condition.message
        if condition.status == "True" then
          health.status = "Healthy"
        elseif condition.reason == "ClusterPaused" then
          health.status = "Suspended"
        elseif condition.reason == "SourceMissing" then
          -- A sync with waves or hooks would wait forever, and keep a revert from being applied.
          health.status = "Degraded"
        end
      end
    end
    return health
  resource.customizations.health.rheakv.io_RheaUser: |
    local status = obj.status
    local health = { status = "Progressing", message = "the operator has not looked at this generation yet" }
    if status == nil or status.conditions == nil or status.observedGeneration ~= obj.metadata.generation then
      return health
    end
    for _, condition in ipairs(status.conditions) do
      if condition.type == "Stalled" and condition.status == "True" then
        return { status = "Degraded", message = condition.message }
      end
      if condition.type == "Ready" then
        health.message = condition.message
        if condition.status == "True" then
          health.status = "Healthy"
        elseif condition.reason == "ClusterPaused" then
          health.status = "Suspended"
        end
      end
    end
    return health
