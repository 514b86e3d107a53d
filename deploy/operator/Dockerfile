# The operator runs `lockstep` and `lockstepd --check-config`, so its image extends Lockstep's of the same version:
#
#     docker build --build-arg LOCKSTEP_IMAGE=registry.example.com/lockstep:0.7.0 --tag lockstep-operator deploy/operator
ARG LOCKSTEP_IMAGE=lockstep

FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -o /lockstep-operator .

FROM $LOCKSTEP_IMAGE
COPY --from=build /lockstep-operator /usr/bin/
HEALTHCHECK NONE
ENTRYPOINT ["lockstep-operator"]
