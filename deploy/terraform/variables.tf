variable "namespace" {
  description = "Namespace of the operator and the cluster. It is created if it is missing, and must have no other operator."
  type        = string
}

variable "name" {
  description = "Name of the cluster. Another name makes a new, empty cluster."
  type        = string
  default     = "lockstep"
}

variable "operator_image" {
  description = "Image of the operator."
  type        = string
}

variable "spec" {
  description = "The spec of the LockstepCluster: docs/guides/operator.md."
  type        = any

  validation {
    condition     = can(var.spec.image)
    error_message = "spec needs the field image, with Lockstep's image."
  }
}

variable "timeout_seconds" {
  description = "How long apply waits until the cluster is ready."
  type        = number
  default     = 1800
}
