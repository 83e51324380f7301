/** Renders `docs/compatibility.md` from the API catalog, the controller catalog and test results. */
import { readdirSync, readFileSync } from 'node:fs'
import { catalog } from '../api/catalog.ts'
import { isOnByDefault, kubernetesVersions, latestVersion } from '../api/features.ts'
import { implementedGates, switchableGates } from '../api/gates.ts'
import type { Kind } from '../api/kind.ts'
import { subresourcesOf } from '../api/meta/kind-definition.ts'
import { controllerCatalog } from '../controllers/index.ts'
import { readPublished, verdicts } from '../harness/conformance/results.ts'
import { access, admissionPlugins, type Feature } from './features.ts'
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
    return [`[${suite}](../${path})`, `\`${commit}\``, images, ...[own.length, ...counts].map(String)]
  })
  const paragraphs = [
    '## Conformance',

    "The conformance tests, built from OpenShift's patched copy of Kubernetes, on two runc nodes that act as the suite's release:",
    table(['suite', 'commit', 'images', 'run', ...verdicts], rows.toReversed()),
    `\`passed-alone\` tests failed at first, and passed when run again with no other test on the cluster. Each row is one run, not a
certification. See [how they were made](../harness/conformance/README.md), and the results of [other e2e tests](../harness/conformance/README.md#tests-outside-conformance).`,
  ]
  return paragraphs.join('\n\n')
}

function resourceRow(kind: Kind): readonly string[] {
  const subresources = subresourcesOf(kind).map(({ name }) => name)
  return [
    `${kind.group === '' ? 'core' : kind.group}/${kind.version}`,
    kind.resource,
    kind.namespaced ? 'yes' : 'no',
    kind.verbs.length === 8 ? 'all' : [...kind.verbs].sort().join(', '),
    subresources.join(', '),
  ]
}

function gateRow(gate: string): readonly string[] {
  return [gate, ...kubernetesVersions.map((version) => (isOnByDefault(gate, version) ? 'on' : ''))]
}

/** A feature counts as working if `npm test` has a test for it. */
function featureRow({ name, test, missing }: Feature): readonly string[] {
  if (test === undefined) return [name, 'absent', '']
  const [file, claim] = test
  const works = missing === undefined ? 'works' : `partly: ${missing}`
  if (!readFileSync(file, 'utf8').includes(claim))
    throw new Error(`tools/features.ts cites "${claim}" for ${name}, but ${file} has no such test`)
  return [name, works, `\`${file}\``]
}

/** A controller counts as working only if its test runs it in a simulated cluster. */
export function compatibilityPage(): string {
  return `# Compatibility with Kubernetes

This page lists what Skedia implements of Kubernetes ${latestVersion}. [Differences from Kubernetes](differences.md) lists what is
missing or behaves otherwise, and [Kubernetes versions](versions.md) covers earlier releases.
\`npm run generate:docs\` generates the tables of resources, plugins and
controllers from the code. Each entry that works names its test.

## Resources

All verbs: create, delete, deletecollection, get, list, patch, update, watch. Custom resources have them too, with
\`status\` and \`scale\` if their definition enables them. An APIService adds the resources of another server.

${table(['group and version', 'resource', 'namespaced', 'verbs', 'subresources'], catalog.map(resourceRow))}

## Feature gates

${table(['gate', ...kubernetesVersions], switchableGates.map(gateRow))}

These features are implemented, and cannot be turned off: ${implementedGates.join(', ')}.

Skedia [lacks the other features](differences.md#feature-gates).

## Admission

${table(['plugin', 'state', 'test'], admissionPlugins.map(featureRow))}

## Authentication, authorization and audit

${table(['', 'state', 'test'], access.map(featureRow))}

## Controllers

Each of these runs in the simulation, where its writes are checked against its [invariants](../harness/invariants/catalog.ts):

${controllerCatalog
  .map(({ name }) => `- ${name}`)
  .sort()
  .join('\n')}

${conformanceSection()}
`
}
