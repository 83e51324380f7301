/** The module dependencies in ARCHITECTURE.md, as rules. Each comment says how to fix a violation. */
const modules = ['lib/platform', 'lib/trace', 'raft', 'store', 'lib/api', 'lib/client', 'apiserver', 'controllers', 'scheduler', 'kubelet', 'addons/proxy', 'addons/dns', 'lib/faults', 'lib/component', 'cluster', 'cli', 'cluster/dashboard', 'harness', 'cluster/library', 'cli/exports', 'test']

/** The pattern of the files in some directories of `all`. It excludes the members of `all` that lie inside those. */
function inside(all, ...directories) {
  const patterns = directories.map((directory) => {
    const nested = all.filter((other) => other.startsWith(`${directory}/`))
    return `${directory}/${nested.map((other) => `(?!${other.slice(directory.length + 1)}/)`).join('')}`
  })
  return `^(?:${patterns.join('|')})`
}

/** The pattern of the files in some modules, which are named by the last part of their paths. */
const files = (...names) => inside(modules, ...names.map((name) => modules.find((path) => path.split('/').at(-1) === name)))

const components = '(store|apiserver|controllers|scheduler|kubelet|addons/proxy|addons/dns)'
/** The code that turns a command line into a running component. */
const startup = `^${components}/(main\\.ts|startup/)`

/** A module may import itself, npm packages and the allowed modules. */
function only(name, allowed, comment, options = {}) {
  return {
    name: `${name}-reaches-only-down`,
    severity: 'error',
    comment,
    from: { path: files(name), pathNot: [startup, options.exceptFrom ?? []].flat() },
    to: { path: `^(${modules.join('|')})/`, pathNot: [files(name, ...allowed), options.exceptTo ?? []].flat() },
  }
}

/** Tests and their support files. */
const test = '\\.(test|fixture|conformance)\\.ts$|/testing/'
const simulated = '^(lib/platform/sim|cluster/library/simulated|lib/client/model|raft/model|store/model)/'

/** The layers of cluster/, from the top, as drawn in its README. */
const clusterLayers = [
  ['lifecycle', 'library/simulated'],
  ['lifecycle/machine-api'],
  ['operations'],
  ['options'],
  ['machines', 'observer', 'observer/faults'],
  ['supervisor'],
  ['network', 'images', 'state/backup', 'observer/profiling'],
  ['state/store', 'state/kubeconfig', 'network/rootless'],
  ['state/directory', 'state/pki'],
  ['host', 'host/health'],
  ['definition'],
  ['host/messages', 'network/load-balancer', 'network/tunnel'],
].map((layer) => layer.map((name) => `cluster/${name}`))
const clusterFiles = (...directories) => inside(clusterLayers.flat(), ...directories)

/** A directory may import only itself and the layers below its own, so no two directories form a cycle. */
const clusterRules = clusterLayers.flatMap((layer, index) =>
  layer.map((name) => ({
    name: `${name.replaceAll('/', '-')}-reaches-only-down`,
    severity: 'error',
    comment: 'Move the importing file to a higher directory, or what it needs to a lower one. See cluster/README.md.',
    from: { path: clusterFiles(name), pathNot: test },
    to: { path: '^cluster/(?!dashboard/)[^/]+/', pathNot: clusterFiles(name, ...clusterLayers.slice(index + 1).flat()) },
  })),
)

/** The directories of harness/ that every kind of run uses, and the others that each may import. */
const harnessImports = { workloads: ['checkers'], history: [], checkers: ['history'], report: ['history', 'checkers'] }

const harnessRules = Object.entries(harnessImports).map(([name, allowed]) => ({
  name: `harness-${name}-reaches-only-down`,
  severity: 'error',
  comment: 'A history knows no checker, a checker knows no report, and none of them knows how a run is made.',
  from: { path: `^harness/${name}/`, pathNot: test },
  to: { path: '^harness/', pathNot: `^harness/(${[name, ...allowed].join('|')})/` },
}))

/** The components that a component's process can also run. The table has no cycle. */
const embeds = { apiserver: ['store'], controllers: [], kubelet: ['dns'], proxy: ['dns'], scheduler: [], store: [], dns: [] }

const embeddingRules = Object.entries(embeds).map(([name, embedded]) => ({
  name: `${name}-embeds-only-down`,
  severity: 'error',
  comment: 'Move what both components need into component/.',
  from: { path: files(name), pathNot: test },
  to: { path: `^${components}/`, pathNot: files(name, ...embedded) },
}))

module.exports = {
  forbidden: [
    { name: 'no-cycle', severity: 'error', comment: 'Merge the files, or move what they share into a third.', from: {}, to: { circular: true } },
    { name: 'no-orphan-import', severity: 'error', comment: 'The file does not exist.', from: {}, to: { couldNotResolve: true } },
    only('platform', [], 'platform/ is the lowest layer. Move what it needs into it.'),
    only('trace', ['platform'], 'trace/ also runs in a browser, and knows a cluster only by its events.'),
    only('raft', ['platform', 'trace'], 'Raft must not depend on the store or Kubernetes. Declare what it needs in raft/state-machine.ts.'),
    only('store', ['platform', 'raft'], 'The store must not depend on Kubernetes.'),
    only('api', [], 'api/ is pure and does no I/O. Pass in what it needs.', { exceptFrom: test, exceptTo: '^lib/platform/(assert|narrowing|collections/memoize|encoding/(der|lookup-table|duration|protobuf/(reader|writer)|text-encoding))\\.ts$' }),
    only('client', ['platform', 'trace', 'api'], 'Clients reach the API server only through the API.', { exceptFrom: test }),
    only('dashboard', ['platform', 'trace', 'api', 'client'], 'Code that needs the supervisor or the store belongs in cluster/observer.'),
    only('apiserver', ['platform', 'api', 'store'], 'The apiserver must not depend on its clients.', { exceptFrom: test }),
    { name: 'apiserver-store-client-only', severity: 'error', comment: 'The apiserver reaches the store only through store/client.', from: { path: '^apiserver/', pathNot: test }, to: { path: '^(store|raft)/', pathNot: '^store/client/' } },
    ...['controllers', 'scheduler', 'kubelet', 'proxy', 'dns'].map((name) =>
      only(name, ['platform', 'api', 'client'], 'Components communicate only through the API. Use client/.', { exceptFrom: test }),
    ),
    only('faults', ['platform', 'api'], 'faults/ runs in virtual and in real time. Code that knows a kind of cluster belongs in its adapter of Target.', { exceptFrom: test }),
    only('component', ['platform', 'api', 'client', 'faults'], 'component/ serves every component, and knows none of them.', { exceptFrom: test }),
    { name: 'startup-below-cluster', severity: 'error', comment: 'A component also runs without a supervisor. Move what both need into component/.', from: { path: startup, pathNot: test }, to: { path: '^cluster/' } },
    { name: 'startup-embeds-whole-components', severity: 'error', comment: 'Import another component through its index.ts, main.ts or startup/.', from: { path: startup }, to: { path: `^${components}/`, pathNot: ['^$1/', '/index\\.ts$', startup] } },
    { name: 'flags-only-at-startup', severity: 'error', comment: 'Below main.ts, a component knows only its typed configuration.', from: { path: `^${components}/`, pathNot: [startup, test] }, to: { path: startup } },
    ...embeddingRules,
    ...clusterRules,
    ...harnessRules,
    { name: 'cluster-directory-has-a-layer', severity: 'error', comment: 'Add the directory to clusterLayers, and to cluster/README.md.', from: { path: '^cluster/', pathNot: `^(cluster/library|cluster/dashboard|${clusterLayers.flat().join('|')})/|${test}` }, to: { path: '^cluster/' } },
    { name: 'cluster-below-its-users', severity: 'error', comment: 'cluster/ is used by the CLI, the harness and the library. Pass in what it needs from them.', from: { path: files('cluster'), pathNot: test }, to: { path: '^(cli|harness|cluster/library)/' } },
    { name: 'no-product-imports-test', severity: 'error', comment: 'test/ only tests or measures Skedia. Move what the product needs into harness/.', from: { pathNot: `^(test|tools)/|${test}` }, to: { path: '^test/' } },
    { name: 'exports-at-the-top', severity: 'error', comment: 'Import the file that declares it.', from: { pathNot: `^(cli|test)/|${test}` }, to: { path: files('exports') } },
    { name: 'nothing-imports-cli', severity: 'error', comment: 'cli/ only parses and prints. Move shared code into cluster/.', from: { pathNot: `${files('cli')}|^tools/|${test}` }, to: { path: files('cli') } },
    { name: 'component-entry-points', severity: 'error', comment: 'Import a component through its index.ts, main.ts or startup/.', from: { path: [files('cli', 'cluster'), '^cluster/library/simulated/'], pathNot: test }, to: { path: '^(raft|store|apiserver|controllers|scheduler|kubelet|addons)/', pathNot: [startup, '^(store/index\\.ts|store/client/index\\.ts|raft/index\\.ts|(apiserver|controllers|controllers/cloud|scheduler|kubelet|addons/proxy|addons/dns)/index\\.ts|kubelet/(images/index|state/stored-pods|volumes/volume-disks)\\.ts)$'] } },
    { name: 'light-start', severity: 'error', comment: "Every process loads this file. Move what one component needs into that component's main.ts.", from: { path: '^(cli/(main|catalog|component-command))\\.ts$', pathNot: test }, to: { path: '^(raft|store|apiserver|controllers|scheduler|kubelet|addons|harness)/', dependencyTypesNot: ['type-only', 'dynamic-import'] } },
    { name: 'harness-above-what-it-tests', severity: 'error', comment: 'Of the product, only cli/ and exports/ may import the harness.', from: { pathNot: `^(cli|harness|test|tools)/|^cluster/.*(${test})` }, to: { path: '^harness/' } },
    { name: 'node-apis-only-in-platform', severity: 'error', comment: 'Use platform/ for sockets, files, processes and other Node APIs.', from: { pathNot: `^(lib/platform|cluster/library(?!/simulated)|tools|bin|store/backend/level|kubelet/runtime/oci|harness/(real|controller-test)|test)/|^harness/sim/search/patch\\.ts$|${test}` }, to: { dependencyTypes: ['core'] } },
    { name: 'libraries-behind-platform', severity: 'error', comment: 'ws and level are reached through platform/ and store/backend/level.', from: { pathNot: `^(lib/platform|store/backend/level|test/bench)/|${test}` }, to: { path: 'node_modules/(ws|level|classic-level)/' } },
    { name: 'no-simulation-in-production', severity: 'error', comment: 'Production code must not depend on the simulation.', from: { pathNot: `^(lib/platform/sim|lib/client/model|raft/model|store/model|cluster/library|harness|test|tools)/|${test}` }, to: { path: simulated } },
    { name: 'real-platform-only-in-entry-points', severity: 'error', comment: 'Only entry points create the real platform. Other modules receive it as an argument.', from: { pathNot: `^(lib/platform|lib/component|cluster(?!/dashboard)|cli|tools|harness|test|bin)/|^raft/example\\.ts$|${startup}|${test}` }, to: { path: '^lib/platform/node/' } },
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    exclude: { path: '^(dist|\\.build|\\.tap|test/e2e/consumers)/' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: { extensions: ['.ts', '.js', '.mjs', '.cjs', '.json'], exportsFields: ['exports'], conditionNames: ['import', 'node', 'default', 'types'] },
  },
}
