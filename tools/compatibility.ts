/**
 * Renders `docs/reference/compatibility.md` from the API catalog, the controller catalog and test results.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { kindCatalog } from '../lib/api/catalog.ts'
import { isOnByDefault, kubernetesVersions, latestVersion } from '../lib/api/features.ts'
import { implementedGates, switchableGates } from '../lib/api/gates.ts'
import type { Kind } from '../lib/api/kind.ts'
import { subresourcesOf } from '../lib/api/meta/kind-definition.ts'
import { controllerCatalog } from '../controllers/index.ts'
import { readPublished, verdicts } from '../test/conformance/results.ts'
import { access, admissionFeatures, type Feature } from './features.ts'
import { table } from './markdown-table.ts'

function conformanceSection(): string {
  const lists = readPublished({
    list: (path) => readdirSync(path),
    readText: (path) => readFileSync(path, 'utf8'),
  })
  const rows = lists.map(({ path, commit, suite, images, selected, results }) => {
    if (results.length !== selected || !/^[0-9a-f]+$/.test(commit))
      throw new Error(`${path} must be a complete run at a commit without local changes`)
    const own = results.filter(({ test }) => test.includes('[Conformance]'))
    const counts = verdicts.map((wanted) => own.filter(({ verdict }) => verdict === wanted).length)
    return [`[${suite}](../../${path})`, `\`${commit}\``, images, ...[own.length, ...counts].map(String)]
  })
  const paragraphs = [
    '## Conformance',

    `The row for 1.36 is from Skedia 0.10.0, and that for 1.33 from a commit before 0.5.0. The tests were built from OpenShift's patched copy of Kubernetes,
and ran on two runc nodes, in a cluster that acted as the suite's release.`,
    table(['suite', 'commit', 'images', 'run', ...verdicts], rows.toReversed()),
    `\`passed-alone\` counts tests that failed, and then passed with no other test running. Each row is one run, not a
certification. See [how they were made](../../test/conformance/README.md), and the results of [other e2e tests](../../test/conformance/README.md#tests-outside-conformance).`,
  ]
  return paragraphs.join('\n\n')
}

/** Turns pairs of a group and a name into one row for each group. */
function groupedRows(pairs: readonly (readonly [string, string])[]): string[][] {
  return [...new Set(pairs.map(([group]) => group))].map((group) => [
    group,
    pairs
      .filter(([other]) => other === group)
      .map(([, name]) => name)
      .join(', '),
  ])
}

function resourceEntry(kind: Kind): readonly [string, string] {
  const subresources = subresourcesOf(kind).map(({ name }) => name)
  const suffix = subresources.length === 0 ? '' : ` (${subresources.join(', ')})`
  return [`${kind.group === '' ? 'core' : kind.group}/${kind.version}`, kind.resource + suffix]
}

function gateEntry(gate: string): readonly [string, string] {
  return [kubernetesVersions.filter((version) => isOnByDefault(gate, version)).join(', ') || 'None', gate]
}

/** A feature counts as working if it has a test. */
function featureEntry({ name, test, missing }: Feature): readonly [string, string] {
  if (test === undefined) return ['Absent', name]
  const [file, claim] = test
  if (!readFileSync(file, 'utf8').includes(claim))
    throw new Error(`tools/features.ts cites "${claim}" for ${name}, but ${file} has no such test`)
  return missing === undefined ? ['Works', name] : ['Works in part', `${name} (${missing})`]
}

export function compatibilityPage(): string {
  return `# Compatibility with Kubernetes

This page lists what Skedia implements of Kubernetes ${latestVersion}, and how to choose an earlier release.
[Differences from Kubernetes](differences.md) lists what is missing or behaves otherwise. \`npm run generate:docs\` generates the
page from the code.

## Kubernetes versions

Skedia acts as Kubernetes 1.33, 1.34, 1.35 or 1.36. The release decides which APIs are served, which fields are kept,
which controllers run, and what \`/version\` and the nodes report.

| Where | Release | Feature gates |
| --- | --- | --- |
| \`skedia up\`, \`envtest\`, \`test-controller\` | \`--kubernetes-version 1.34\` | \`--feature-gates Name=true\` |
| \`startCluster\` | \`kubernetesVersion: '1.34'\` | \`featureGates: { Name: true }\` |
| A single component | \`--emulated-version 1.34\` | \`--feature-gates Name=true\` |

Give all components of a cluster the same values.

### Naming a release

If you name a release, the cluster refuses what that release refuses, and drops the fields that it drops. The items of a built-in
list then have no \`apiVersion\` and \`kind\`, so a typed Go client leaves their \`TypeMeta\` empty, as it does on Kubernetes.

If you name no release, the cluster acts as 1.36 but is more lenient, so that programs written for earlier versions of Skedia keep
working. It accepts some requests that Kubernetes refuses, and returns a warning for them. It stores some fields whose feature gates
are off. It also turns on \`ContainerStopSignals\`, \`HPAConfigurableTolerance\`, \`MaxUnavailableStatefulSet\`, \`PodLevelResources\` and \`WatchList\`.

The built-in roles and the OpenAPI schemas are those of 1.36 in every release.

## Resources

Subresources are in parentheses, and \`kubectl api-resources -o wide\` adds each resource's scope and verbs. CRDs and APIServices add
further resources.

${table(['Group and version', 'Resources'], groupedRows(kindCatalog.map(resourceEntry)))}

## Feature gates

Gates have Kubernetes' names and defaults. You can switch these:

${table(['On by default in', 'Gates'], groupedRows(switchableGates.map(gateEntry)).sort())}

These features are implemented, and cannot be turned off: ${implementedGates.join(', ')}.

Of the other gates, [some are accepted without effect](differences.md#feature-gates). A setting that Skedia cannot honour
stops the command.

## Admission

${table(['State', 'Plugins'], groupedRows(admissionFeatures.map(featureEntry)))}

## Authentication, authorization and audit

${table(['State', 'Features'], groupedRows(access.map(featureEntry)))}

## Controllers

Each of these runs in the simulation, where its writes are checked against its [invariants](../../harness/checkers/invariants/catalog.ts):

${controllerCatalog
  .map(({ name }) => `- ${name}`)
  .sort()
  .join('\n')}

${conformanceSection()}
`
}
