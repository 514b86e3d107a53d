# kubernetes: tests the Helm chart and the operator on a real control plane
#
# usage: ./dev kubernetes [--list] [-k PATTERN]... [--programs DIR] [--old-programs DIR]
#
# Each test starts etcd and Kubernetes' API server, scheduler and controllers in Linux namespaces of its
# own, so it needs root, and runs can go side by side. A stand-in for the kubelet runs the pods from the
# built programs, without an image. The operator's tests need Go. Logs stay in build/kubernetes/TEST/.
#
# --list           names the tests, as /FILE.TEST
# -k PATTERN       only the tests that have this text in that name, such as /chart_ or /operator_
# --programs       a directory with lockstepd and lockstep, which are then not built
# --old-programs   the same for release 0.4.0, from which the tests upgrade
#
# micromamba installs Kubernetes, kubectl, etcd and Helm from conda-forge into ~/.cache/lockstep, unless
# KUBERNETES names a directory with these programs. HELM names another helm.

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

dev_kubernetes() {
    run_command deps test
    case " $* " in
    *" --programs"[\ =]* | *" --list "*) ;;
    *) run_command build release lockstepd lockstep ;;
    esac
    kubernetes_tools
    exec "$KUBERNETES_PYTHON" "$ROOT/tests/package/run_kubernetes.py" "$@"
}
