/** Does the work of cert-manager or a certificate Job: issues serving certificates and injects the CA. */
import { deepClone, trusted, valueAt } from '../../../lib/api/meta/json.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { createCa, issueCertificate } from '../../../lib/platform/node/certificates.ts'
import type { NamedObject } from '../../../cluster/library/manifests.ts'
import { callTargetsOf, type WebhookRoute, webhookRouteOf } from './webhooks.ts'
import type { ProjectWorkload } from './workload.ts'

export interface Certified {
  /** The given objects with their `caBundle`s, and the new Secrets. */
  readonly objects: readonly NamedObject[]
  /** File contents by name, as in a TLS Secret. */
  readonly files: Readonly<Record<string, string>>
}

/** Base64 of a newline, with which older kubebuilder projects fill `caBundle`. */
const placeholderBundle = 'Cg=='

/**
 * Issues the serving certificates. A Secret that the manifests contain is left alone, because it has a
 * certificate already or the controller adds one.
 */
export async function certify(
  workload: ProjectWorkload,
  objects: readonly NamedObject[],
  routes: readonly WebhookRoute[],
): Promise<Certified> {
  const requests = objects.filter(
    ({ apiVersion, kind }) => kind === 'Certificate' && apiVersion.startsWith('cert-manager.io/'),
  )
  const dnsNames = [
    ...routes.flatMap(({ service: { name, namespace } }) =>
      ['', '.cluster.local'].map((domain) => `${name}.${namespace}.svc${domain}`),
    ),
    ...requests.flatMap((request) => trusted<string[]>(valueAt(request, ['spec', 'dnsNames']) ?? [])),
  ]
  const ca = await createCa({ commonName: 'skedia-test-controller' })
  const { certificate, privateKey } = await issueCertificate(ca, {
    commonName: workload.name,
    dnsNames: [...new Set(dnsNames)],
    usages: ['server', 'client'],
  })
  const files = { 'ca.crt': ca.certificate, 'tls.crt': certificate, 'tls.key': privateKey }
  const secret = (name: unknown, namespace: string | undefined, stringData: object): NamedObject =>
    trusted({ apiVersion: 'v1', kind: 'Secret', metadata: { name, namespace }, stringData })
  const requested = requests.map((request) =>
    secret(valueAt(request, ['spec', 'secretName']), request.metadata.namespace, files),
  )
  const isServing = objects.flatMap(callTargetsOf).some((target) => webhookRouteOf(target, routes))
  // kube-webhook-certgen, which many charts run as a hook, uses the short keys.
  const withShortKeys = { ...files, ca: ca.certificate, cert: certificate, key: privateKey }
  const mounted = (isServing ? certificateVolumes(workload) : [])
    .filter((name) => ![...objects, ...requested].some((one) => isSecret(one, name, workload.namespace)))
    .map((name) => secret(name, workload.namespace, withShortKeys))
  const issued = [...requested, ...mounted]
  const injected = objects.map(deepClone)
  for (const target of injected.flatMap(callTargetsOf)) {
    const isOpen = issued.length > 0 || !target.caBundle || target.caBundle === placeholderBundle
    if (isOpen && webhookRouteOf(target, routes) && !target.insecureSkipTLSVerify)
      target.caBundle = btoa(ca.certificate)
  }
  return { objects: [...issued, ...injected], files }
}

/** The names of mounted Secrets that appear to hold a serving certificate. */
function certificateVolumes({ template, container }: ProjectWorkload): readonly string[] {
  return (container.volumeMounts ?? [])
    .map(({ name, mountPath }) => {
      const secretName = template.spec?.volumes?.find((volume) => volume.name === name)?.secret?.secretName
      return secretName !== undefined && /cert|tls|webhook/i.test(`${mountPath} ${secretName}`)
        ? secretName
        : undefined
    })
    .filter(isDefined)
}

function isSecret({ kind, metadata }: NamedObject, name: string, namespace: string): boolean {
  return kind === 'Secret' && metadata.name === name && (metadata.namespace ?? 'default') === namespace
}
