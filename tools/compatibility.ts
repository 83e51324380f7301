/**
 * Writes `docs/compatibility.md` from what the code serves: kinds, verbs and subresources from the API's
 * catalogue, controllers from theirs, admission and access from the tests that `features.ts` names. A test
 * keeps the page current.
 *
 *     node dist/tools/compatibility.js
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { catalog } from '../api/catalog.ts'
import { gaps } from '../api/gaps.ts'
import type { Kind } from '../api/kind.ts'
import { subresourcesOf } from '../api/meta/kind-definition.ts'
import { controllerCatalog } from '../controllers/index.ts'
import { access, admissionPlugins, type Feature } from './features.ts'

const page = 'docs/compatibility.md'

/** Controllers that kube-controller-manager 1.33 runs by default. */
const upstreamControllers = [
  'bootstrap-signer-controller',
  'certificatesigningrequest-approving-controller',
  'certificatesigningrequest-cleaner-controller',
  'certificatesigningrequest-signing-controller',
  'clusterrole-aggregation-controller',
  'cronjob-controller',
  'daemonset-controller',
  'deployment-controller',
  'disruption-controller',
  'endpoints-controller',
  'endpointslice-controller',
  'endpointslice-mirroring-controller',
  'ephemeral-volume-controller',
  'garbage-collector-controller',
  'horizontal-pod-autoscaler-controller',
  'job-controller',
  'legacy-serviceaccount-token-cleaner-controller',
  'namespace-controller',
  'node-ipam-controller',
  'node-lifecycle-controller',
  'persistentvolume-attach-detach-controller',
  'persistentvolume-binder-controller',
  'persistentvolume-expander-controller',
  'persistentvolume-protection-controller',
  'persistentvolumeclaim-protection-controller',
  'pod-garbage-collector-controller',
  'replicaset-controller',
  'replicationcontroller-controller',
  'resourcequota-controller',
  'root-ca-certificate-publisher-controller',
  'service-cidr-controller',
  'serviceaccount-controller',
  'serviceaccount-token-controller',
  'statefulset-controller',
  'taint-eviction-controller',
  'token-cleaner-controller',
  'ttl-after-finished-controller',
  'ttl-controller',
  'validatingadmissionpolicy-status-controller',
] as const

/** What no catalogue tells. */
const notes = `## Parts that are missing

| | what happens |
| --- | --- |
| resource.k8s.io (dynamic resource allocation), VolumeAttributesClass | not served |
| MutatingAdmissionPolicy (admissionregistration.k8s.io/v1alpha1) | off, as upstream; works with \`skedia up --feature-gates=MutatingAdmissionPolicy=true\`, the only gate there is |
| componentstatuses | deprecated, and always empty; use \`skedia status\` |
| an Ingress controller | none comes with the cluster, as upstream |

## Conformance

Of the 311 conformance tests of Kubernetes 1.20, 304 pass on two nodes with runc. The other seven expect what Kubernetes has
changed since: token Secrets of ServiceAccounts (4), the words of kubectl 1.20 (2), and an Event whose note can be changed.

The suite is built from Debian's source package \`kubernetes\` and run in parts, with kubectl 1.33 and
\`--e2e-verify-service-account=false\`. agnhost and the sample API server come from the same source; the other images are
stand-ins made of Debian's programs. This is no certification, and 1.33's own suite has not been run.`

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

/** A feature works if its test is there: `npm test` runs it. */
function featureRow({ name, test, missing }: Feature): readonly string[] {
  if (test === undefined) return [name, 'absent', '']
  const [file, claim] = test
  const works = missing === undefined ? 'works' : `partly: ${missing}`
  return [name, readFileSync(file, 'utf8').includes(claim) ? works : 'untested', `\`${file}\``]
}

function states(names: readonly string[], present: ReadonlySet<string>): readonly (readonly string[])[] {
  return names.map((name) => [name, present.has(name) ? 'works' : 'absent'])
}

/** The page as it should be. */
export function compatibilityPage(): string {
  const running = new Set(controllerCatalog.map(({ name }) => name))
  const more = [...running].filter((name) => !upstreamControllers.some((known) => known === name)).sort()
  return `# Compatibility with Kubernetes

Skedia presents itself as Kubernetes 1.33. \`node dist/tools/compatibility.js\` writes this page from the code's own
catalogues and tests, and a test fails when it is out of date.

## Resources

All verbs: create, delete, deletecollection, get, list, patch, update, watch. Custom resources have them too, with
\`status\` and \`scale\` where their definition says so; an APIService adds those of another server.

${table(['group and version', 'resource', 'namespaced', 'verbs', 'subresources'], catalog.map(resourceRow))}

## Accepted without effect

A request that uses one of these is answered with a \`Warning\` header.

${table(
  ['what', 'what happens instead'],
  gaps.map(({ what, instead }) => [what, instead]),
)}

## Admission

${table(['plugin', 'state', 'test'], admissionPlugins.map(featureRow))}

## Callers and permissions

${table(['', 'state', 'test'], access.map(featureRow))}

## Controllers

${table(['controller', 'state'], states(upstreamControllers, running))}

${more.length === 0 ? '' : `Besides: ${more.join(', ')}.\n\n`}${notes}
`
}

if (process.argv[1]?.endsWith('/tools/compatibility.js') === true) writeFileSync(page, compatibilityPage())
