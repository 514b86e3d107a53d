# Installs the operator and one cluster: docs/guides/terraform.md.
# Helm applies the objects, since kubernetes_manifest would need the CRD before the first plan.

terraform {
  required_version = ">= 1.5"
  required_providers {
    helm = { source = "hashicorp/helm", version = "~> 3.1" }
  }
}

locals {
  config     = "${path.module}/../operator/config"
  deployment = replace(file("${local.config}/operator.yaml"), "image: lockstep-operator", "image: ${jsonencode(var.operator_image)}")
  pod        = yamldecode(local.deployment).spec.template.spec

  # Through Helm, Kubernetes would drop a misspelled field without an error.
  crd    = yamldecode(file("${local.config}/lockstep.internal_lockstepclusters.yaml"))
  fields = local.crd.spec.versions[0].schema.openAPIV3Schema.properties.spec.properties
  unknown_fields = concat(
    tolist(setsubtract(keys(var.spec), keys(local.fields))),
    flatten([for name, value in var.spec :
    try(formatlist("${name}.%s", setsubtract(keys(value), keys(local.fields[name].properties))), [])]),
  )

  cluster = {
    apiVersion = "lockstep.internal/v1alpha1"
    kind       = "LockstepCluster"
    metadata   = { name = var.name }
    spec       = var.spec
  }

  wait_job = {
    apiVersion = "batch/v1"
    kind       = "Job"
    metadata = {
      name = "${var.name}-wait"
      annotations = {
        "helm.sh/hook"               = "post-install,post-upgrade"
        "helm.sh/hook-delete-policy" = "before-hook-creation,hook-succeeded"
      }
    }
    spec = {
      activeDeadlineSeconds   = var.timeout_seconds
      ttlSecondsAfterFinished = 3600
      template = { spec = merge(local.pod, {
        restartPolicy = "Never"
        containers    = [merge(local.pod.containers[0], { args = ["wait", var.name], livenessProbe = null })]
      }) }
    }
  }
}

resource "helm_release" "operator" {
  name             = "lockstep-operator"
  namespace        = var.namespace
  create_namespace = true # Helm never deletes it, and so keeps the volumes in it
  chart            = "${path.module}/chart"
  timeout          = var.timeout_seconds
  values           = [yamlencode({ objects = [file("${local.config}/rbac.yaml"), local.deployment] })]

  # A failed installation must not block the next apply. upgrade_install would take over the operator of another module.
  atomic = true
}

resource "helm_release" "cluster" {
  name      = "cluster-${var.name}"
  namespace = helm_release.operator.namespace
  chart     = "${path.module}/chart"
  timeout   = var.timeout_seconds
  values    = [yamlencode({ objects = [jsonencode(local.cluster), jsonencode(local.wait_job)] })]

  upgrade_install = true # after a first apply that has timed out, the release exists but is not in the state

  lifecycle {
    precondition {
      condition     = length(local.unknown_fields) == 0
      error_message = "spec has the unknown fields ${join(", ", local.unknown_fields)}: see docs/guides/operator.md."
    }
  }
}
