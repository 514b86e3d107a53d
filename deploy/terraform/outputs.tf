output "address" {
  description = "HOST:PORT for clients in Kubernetes. What uses it is applied when the cluster is ready."
  value       = "${var.name}.${helm_release.cluster.namespace}.svc:7379"
}

output "namespace" {
  description = "The namespace. What uses it is applied when it exists, so a Secret for the cluster can."
  value       = helm_release.operator.namespace
}
