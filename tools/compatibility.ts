/** Renders `docs/compatibility.md` from the API catalog, the controller catalog and `features.ts`. */
import { readFileSync } from 'node:fs'
import { catalog } from '../api/catalog.ts'
import { gaps } from '../api/gaps.ts'
import type { Kind } from '../api/kind.ts'
import { subresourcesOf } from '../api/meta/kind-definition.ts'
import { controllerCatalog } from '../controllers/index.ts'
import { access, admissionPlugins, controllerTests, type Feature } from './features.ts'

/** The part of the page that is not derived from the code. */
const notes = `## Missing features

| | what happens |
| --- | --- |
| resource.k8s.io (dynamic resource allocation), VolumeAttributesClass | not served |
| MutatingAdmissionPolicy (admissionregistration.k8s.io/v1alpha1) | off, as upstream; works with \`skedia up --feature-gates=MutatingAdmissionPolicy=true\`, the only feature gate |
| componentstatuses | deprecated, and always empty; use \`skedia status\` |
| an Ingress controller | none comes with the cluster, as upstream |

## Conformance

Release 0.2.0 passed 416 of the 419 conformance tests of Kubernetes 1.33 on two runc nodes. The failures concerned deleting
a collection through a conversion webhook, a proxy redirect, and the order of strict decoding errors.

This is a single measurement, not a certification, and the test suite of this repository does not repeat it. The tests were
those of 1.33.13 as OpenShift carries them. agnhost, pause and the sample API server were built from that source, and the
other images were substitutes.`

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
function controllerRow([name, test]: readonly [string, string]): readonly string[] {
  if (!controllerCatalog.some((controller) => controller.name === name)) return [name, 'absent', '']
  const file = `controllers/${test}`
  // The cleaner shares its test file with two controllers that are run.
  const isRun =
    name !== 'certificatesigningrequest-cleaner-controller' && /World\b/.test(readFileSync(file, 'utf8'))
  return [name, isRun ? 'works' : 'only its logic is tested', `\`${file}\``]
}

export function compatibilityPage(): string {
  const running = new Set(controllerCatalog.map(({ name }) => name))
  const more = [...running].filter((name) => !(name in controllerTests)).sort()
  return `# Compatibility with Kubernetes

Skedia presents itself as Kubernetes 1.33. \`npm run generate:docs\` generates the tables of resources, plugins and
controllers from the code. Each entry that works names its test.

## Resources

All verbs: create, delete, deletecollection, get, list, patch, update, watch. Custom resources have them too, with
\`status\` and \`scale\` if their definition enables them. An APIService adds the resources of another server.

${table(['group and version', 'resource', 'namespaced', 'verbs', 'subresources'], catalog.map(resourceRow))}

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

${table(['controller', 'state', 'test'], Object.entries(controllerTests).map(controllerRow))}

${more.length === 0 ? '' : `Also included: ${more.join(', ')}.\n\n`}${notes}
`
}
