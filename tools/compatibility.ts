/** Renders `docs/compatibility.md` from the API catalog, the controller catalog and test results. */
import { readdirSync, readFileSync } from 'node:fs'
import { catalog } from '../api/catalog.ts'
import { isOnByDefault, kubernetesVersions, latestVersion } from '../api/features.ts'
import { gaps } from '../api/gaps.ts'
import { ignoredGates, implementedGates, missingGates, switchableGates } from '../api/gates.ts'
import type { Kind } from '../api/kind.ts'
import { subresourcesOf } from '../api/meta/kind-definition.ts'
import { controllerCatalog } from '../controllers/index.ts'
import { readPublished, verdicts } from '../harness/conformance/results.ts'
import { deliberate } from '../harness/upstream/cluster/deliberate.ts'
import { deliberate as deliberateOnNodes } from '../harness/upstream/node/deliberate.ts'
import { deliberate as deliberateResponses } from '../harness/upstream/sequences/deliberate.ts'
import { access, admissionPlugins, type Feature } from './features.ts'

/** The part of the page that is not derived from the code. */
const notes = `## Missing features

| | what happens |
| --- | --- |
| an Ingress controller | none comes with the cluster, as upstream |

## Deliberate differences

The controllers and the scheduler differ in these cases:

${table(
  ['', 'Kubernetes', 'Skedia'],
  deliberate.map(({ when, kubernetes, skedia }) => [when, kubernetes, skedia]),
)}

The names of a Deployment's ReplicaSets and of a DaemonSet's revisions contain other hashes than in Kubernetes.
[Generated scenarios](../harness/upstream/cluster/README.md#generated-scenarios) measure how often anything else differs, and list those cases.

The [comparison of the kubelet](nodes.md#comparison-with-kubernetes) with that of Kubernetes on containerd allows these differences:

${table(
  ['', 'Kubernetes', 'Skedia'],
  deliberateOnNodes.map(({ when, kubernetes, skedia }) => [when, kubernetes, skedia]),
)}

[Nodes](nodes.md#differences-from-kubernetes) lists the features that a node lacks, and how exec and port-forward sessions end.

Unlike kube-apiserver, Skedia's apiserver:

${Object.keys(deliberateResponses)
  .map((text) => `- ${text}`)
  .join('\n')}
- gives the items of a built-in list their \`apiVersion\` and \`kind\`, unless the cluster [names a release](versions.md#naming-a-release)`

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

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`
  return [line(head), line(head.map(() => '---')), ...rows.map(line)].join('\n')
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

This page describes Kubernetes ${latestVersion}. See [versions](versions.md) for earlier releases and feature gates.
\`npm run generate:docs\` generates the tables of resources, plugins and
controllers from the code. Each entry that works names its test.

## Resources

All verbs: create, delete, deletecollection, get, list, patch, update, watch. Custom resources have them too, with
\`status\` and \`scale\` if their definition enables them. An APIService adds the resources of another server.

${table(['group and version', 'resource', 'namespaced', 'verbs', 'subresources'], catalog.map(resourceRow))}

## Feature gates

${table(['gate', ...kubernetesVersions], switchableGates.map(gateRow))}

These features are implemented, and cannot be turned off: ${implementedGates.join(', ')}.

Skedia lacks these features, although some release has them on: ${missingGates.join(', ')}.

It does not implement these either, but accepts their gates. Most concern only the internals of Kubernetes' programs: ${ignoredGates.join(', ')}.

## Accepted without effect

A request that uses one of these receives a \`Warning\` header.

${table(
  ['what', 'what happens instead'],
  gaps.map(({ what, instead }) => [what, instead]),
)}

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

${notes}

${conformanceSection()}
`
}
