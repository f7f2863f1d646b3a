# shellcheck shell=bash
# Packs the client libraries for `.ci/release all`, which calls `pack_LANGUAGE VERSION DIRECTORY REPOSITORY`
# in a subshell, in a copy of the checkout.
#
# In the checkout, the libraries for Go, TypeScript and C# have the package names of the original QueueBox, which
# applications import. Those names belong to that project, so the packages of a release get other ones.

# link_install_guide VERSION REPOSITORY: replaces the README's instructions, which are those for a checkout.
link_install_guide() {
    sed -i -e "/^## Install\$/a\\\\nSee [Install QueueBox]($2/blob/v$1/docs/guide/install.md#client-libraries).\\n" \
        -e '/^## Install$/,/^## /{/^## /!d}' README.md
}

pack_go() {
    local original name=queuebox-go-$1
    cp -rL clients/go "$name"
    cp LICENSE "$name"
    cd "$name" || exit
    # The tests that need databases are a module of their own.
    rm -r tests
    link_install_guide "$1" "$3"
    original=$(sed -n 's/^module //p' go.mod)
    grep -rlZF "$original" . | xargs -0 sed -i "s|$original|${3#https://}/clients/go|g"
    tar -czf "$2/$name.tar.gz" -C .. "$name"
}

pack_typescript() {
    local original
    tests/packages node
    PATH=${QUEUEBOX_CACHE:-$HOME/.cache/queuebox}/node/bin:$PATH
    cd clients/typescript || exit
    link_install_guide "$1" "$3"
    original=$(node --print 'require("./package.json").name')
    grep -rlZF "$original" . | xargs -0 sed -i "s|$original|queuebox-inbox|g"
    npm ci --loglevel=error --ignore-scripts --prefer-offline --no-audit --no-fund
    npm pack --loglevel=error
    mv "queuebox-inbox-$1.tgz" "$2"
}

pack_python() {
    # shellcheck source=clients/python/tools.sh
    . clients/python/tools.sh
    use_python
    cp LICENSE clients/python
    cd clients/python || exit
    "$QUEUEBOX_TEST_PYTHON" -m hatchling build --target sdist --target wheel --directory "$2"
}

# The archive has the layout of a Maven repository.
pack_java() {
    local module directory
    cd clients/java || exit
    mvn --quiet --batch-mode package
    install -D -m644 pom.xml "io/queuebox/queuebox-parent/$1/queuebox-parent-$1.pom"
    for module in inbox spring-boot; do
        directory=io/queuebox/queuebox-$module/$1
        install -D -m644 "$module/pom.xml" "$directory/queuebox-$module-$1.pom"
        mv "$module/target/queuebox-$module-$1.jar" "$directory"
    done
    tar -czf "$2/queuebox-maven-$1.tar.gz" io
}

# Only the packages are renamed. Their assemblies and namespaces stay QueueBox.Inbox.
pack_csharp() {
    local suffix
    # shellcheck source=clients/csharp/tools.sh
    . clients/csharp/tools.sh
    QUEUEBOX_TEST_DOTNET_DRIVERS=none use_dotnet || die "C#: $dotnet_problem"
    cd clients/csharp || exit
    link_install_guide "$1" "$3"
    for suffix in '' .Hosting; do
        sed -i "s|</Project>|<PropertyGroup><PackageId>QueueBox.Client$suffix</PackageId></PropertyGroup>&|" "QueueBox.Inbox$suffix"/*.csproj
        dotnet pack "QueueBox.Inbox$suffix" --verbosity quiet --output packages -p:RunAnalyzers=false
        mv "packages/QueueBox.Client$suffix.$1.nupkg" "$2"
    done
}

pack_rust() {
    cargo package --quiet --package queuebox-inbox --offline --no-verify --allow-dirty --exclude-lockfile --target-dir target
    mv "target/package/queuebox-inbox-$1.crate" "$2"
}
