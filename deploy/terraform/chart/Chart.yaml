apiVersion: v2
name: lockstep-objects
description: Applies the objects of the Terraform module. Helm creates the CRD if it is missing, and never changes or deletes it.
version: 1.0.0
