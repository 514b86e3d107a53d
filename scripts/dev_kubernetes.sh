# kubernetes: tests the Helm chart, the operator and the Terraform module on a real control plane
#
# usage: ./dev kubernetes [--list] [-k PATTERN]... [--programs DIR] [--old-programs DIR]
#
# Each test starts etcd and Kubernetes' API server, scheduler and controllers in Linux namespaces of its
# own, so it needs root, and runs can go side by side. A stand-in for the kubelet runs the pods from the
# built programs, without an image. The operator's tests need Go. Logs stay in build/kubernetes/TEST/.
#
# --list           names the tests, as /FILE.TEST
# -k PATTERN       only the tests that have this text in that name, such as /chart_, /operator_ or /terraform_
# --programs       a directory with lockstepd and lockstep, which are then not built
# --old-programs   the same for release 0.4.0, from which the tests upgrade
#
# micromamba installs Kubernetes, kubectl, etcd and Helm from conda-forge into ~/.cache/lockstep, unless
# KUBERNETES names a directory with these programs. HELM names another helm. It also installs OpenTofu for
# the test that needs it, unless TOFU names a directory with bin/tofu and the providers in plugins/.

# Puts those programs into PATH, and sets KUBERNETES_PYTHON to a Python with the tests' modules.
kubernetes_tools() {
    local folder=$DEPS_ROOT/kubernetes venv=$DEPS_ROOT/kubernetes-python
    if [ -z "${KUBERNETES:-}" ] && ! [ -x "$folder/bin/kube-apiserver" ]; then
        command -v micromamba >/dev/null || die "Kubernetes comes from conda-forge: install micromamba, or set KUBERNETES"
        say "installing with micromamba: Kubernetes, etcd and Helm"
        micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge \
            kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm=4 etcd=3
    fi
    if ! [ -x "$venv/bin/kubernetes-validate" ]; then
        say "installing with pip: kubernetes-validate"
        python3 -m venv "$venv"
        "$venv/bin/pip" install --quiet --disable-pip-version-check kubernetes-validate==1.37.0
    fi
    PATH=${KUBERNETES:-$folder/bin}:$PATH
    KUBERNETES_PYTHON=$venv/bin/python
}

terraform_tools() {
    [ -z "${TOFU:-}" ] || return 0
    export TOFU=$DEPS_ROOT/terraform
    [ ! -x "$TOFU/bin/tofu" ] || return 0
    command -v micromamba >/dev/null || die "OpenTofu comes from conda-forge: install micromamba, or set TOFU"
    say "installing with micromamba: OpenTofu and its providers"
    micromamba create --yes --quiet --prefix "$TOFU" --override-channels --channel conda-forge \
        opentofu=1.11 terraform-provider-helm=3 terraform-provider-kubernetes=3
}

dev_kubernetes() {
    run_command deps test
    case " $* " in
    *" --programs"[\ =]* | *" --list "*) ;;
    *) run_command build release lockstepd lockstep ;;
    esac
    kubernetes_tools
    local tests=$ROOT/tests/package/run_kubernetes.py
    if [[ " $* " != *" --list "* && $("$KUBERNETES_PYTHON" "$tests" --list "$@" 2>/dev/null) == */terraform_* ]]; then
        terraform_tools
    fi
    exec "$KUBERNETES_PYTHON" "$tests" "$@"
}
