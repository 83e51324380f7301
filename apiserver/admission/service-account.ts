/**
 * ServiceAccount defaults a pod's service account and checks that it exists. Unless automounting is disabled,
 * it mounts a token, the cluster CA and the namespace at /var/run/secrets/kubernetes.io/serviceaccount.
 * Source: k8s.io/kubernetes plugin/pkg/admission/serviceaccount.
 */
import { isMirrorPod } from '../../lib/api/core/pod-conditions.ts'
import { serviceAccounts, tokenVolumePrefix } from '../../lib/api/core/service-account.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { withFields } from '../../lib/api/meta/json.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import { nameSuffix } from '../../lib/api/meta/names.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Container, Pod, PodSpec, ServiceAccount, Volume } from '../../lib/api/types.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { type ReferencedNames, secretNames } from '../authz/pod-references.ts'
import { lookUpObject, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, type Attributes, isCore } from './plugin.ts'

const defaultAccount = 'default'
/** The default account is created asynchronously, so the lookup is retried for pods in a new namespace. */
const lookupAttemptsMax = 15
const lookupIntervalMs = 100
const tokenMountPath = '/var/run/secrets/kubernetes.io/serviceaccount'
const mountableAnnotation = 'kubernetes.io/enforce-mountable-secrets'
/** Upstream's marker value, which makes the token eligible for extended expiration. */
const tokenExpirationSeconds = 3_607
const volumeMode = 0o644

export interface ServiceAccountParts extends Lookup {
  readonly clock: Clock
  /** Generates the suffix of the token volume's name. */
  readonly random: { int(bound: number): number }
}

export function serviceAccount(parts: ServiceAccountParts): AdmissionPlugin {
  return {
    name: 'ServiceAccount',
    async mutate(attributes, object) {
      const isPod = isCore(attributes, 'pods') && attributes.subresource === ''
      if (!isPod || attributes.operation !== 'CREATE') return object
      if (isMirrorPod(asKind('Pod', object))) return object
      return await withAccount(parts, attributes, object)
    },
    async validate(attributes) {
      const { object, subresource, operation } = attributes
      if (!isCore(attributes, 'pods') || !object) return
      const isNew = operation === 'CREATE' && subresource === ''
      if (!isNew && subresource !== 'ephemeralcontainers') return
      const pod = asKind('Pod', object)
      const problem = isMirrorPod(pod) ? mirrorProblem(pod) : await mountProblem(parts, attributes, pod)
      if (problem !== undefined) throw forbidden(attributes.kind, attributes.name, problem)
    },
  }
}

/** Mirror pods must not reference ServiceAccounts, Secrets or tokens, regardless of who creates them. */
export function mirrorProblem({ spec }: Pod): string | undefined {
  if (!spec) return undefined
  if (spec.serviceAccountName || spec.serviceAccount) return 'a mirror pod may not reference service accounts'
  if (secretNames(spec).some(Boolean)) return 'a mirror pod may not reference secrets'
  const sources = (spec.volumes ?? []).flatMap((volume) => volume.projected?.sources ?? [])
  return sources.some((source) => source.serviceAccountToken)
    ? 'a mirror pod may not use ServiceAccountToken volume projections'
    : undefined
}

/** An account that enforces mountable secrets restricts its pods to the Secrets it lists. */
async function mountProblem(
  parts: ServiceAccountParts,
  attributes: Attributes,
  { spec }: Pod,
): Promise<string | undefined> {
  const name = spec?.serviceAccountName ?? ''
  const account =
    name === '' ? undefined : await lookUpObject(parts, serviceAccounts, attributes.namespace, name)
  if (!spec || account?.metadata.annotations?.[mountableAnnotation] !== 'true') return undefined
  const unlisted = (used: ReferencedNames, listed: readonly { readonly name?: string | undefined }[] = []) =>
    used.find((secret) => secret && !listed.some((own) => own.name === secret))
  const pulls = (spec.imagePullSecrets ?? []).map((secret) => secret.name)
  const other =
    unlisted(secretNames({ ...spec, imagePullSecrets: [] }), account.secrets) ??
    unlisted(pulls, account.imagePullSecrets)
  if (other === undefined) return undefined
  return `pod uses secret ${JSON.stringify(other)}, which is not referenced by service account ${JSON.stringify(name)}`
}

async function withAccount(
  parts: ServiceAccountParts,
  attributes: Attributes,
  object: KubeObject,
): Promise<KubeObject> {
  const pod = asKind('Pod', object)
  const { spec } = pod
  if (!spec) return object
  const name = spec.serviceAccountName || spec.serviceAccount || defaultAccount
  const account = await findAccount(parts, attributes, name)
  const named = withFields(spec, { serviceAccountName: name, serviceAccount: name })
  const mounts = spec.automountServiceAccountToken ?? account.automountServiceAccountToken ?? true
  const mounted = mounts ? withTokenMounts(named, () => nameSuffix(parts.random, 5)) : named
  const pullSecrets =
    (spec.imagePullSecrets ?? []).length > 0 ? spec.imagePullSecrets : account.imagePullSecrets
  return {
    ...pod,
    spec: { ...mounted, ...(pullSecrets === undefined ? {} : { imagePullSecrets: pullSecrets }) },
  }
}

async function findAccount(
  parts: ServiceAccountParts,
  attributes: Attributes,
  name: string,
): Promise<ServiceAccount> {
  const looks = name === defaultAccount ? lookupAttemptsMax : 1
  for (let look = 0; look < looks; look += 1) {
    if (look > 0) await sleep(parts.clock, lookupIntervalMs)
    const found = await lookUpObject(parts, serviceAccounts, attributes.namespace, name)
    if (found) return found
  }
  throw forbidden(
    attributes.kind,
    attributes.name,
    `error looking up service account ${attributes.namespace}/${name}: serviceaccount ${JSON.stringify(name)} not found`,
  )
}

/** Adds the token volume and mounts it in every container that has no mount at that path. */
export function withTokenMounts(spec: PodSpec, randomSuffix: () => string): PodSpec {
  const present = (spec.volumes ?? []).find((volume) => volume.name.startsWith(tokenVolumePrefix))
  const name = present?.name ?? `${tokenVolumePrefix}${randomSuffix()}`
  let isUsed = false
  const mount = <C extends Pick<Container, 'volumeMounts'>>(container: C): C => {
    const mounts = container.volumeMounts ?? []
    if (mounts.some((candidate) => candidate.mountPath === tokenMountPath)) return container
    isUsed = true
    const own = { name, readOnly: true, mountPath: tokenMountPath }
    return withFields<C, Pick<Container, 'volumeMounts'>>(container, { volumeMounts: [...mounts, own] })
  }
  const containers = spec.containers.map(mount)
  const initContainers = spec.initContainers?.map(mount)
  if (!isUsed) return spec
  return withFields(spec, {
    containers,
    initContainers,
    volumes: present ? spec.volumes : [...(spec.volumes ?? []), tokenVolume(name)],
  })
}

function tokenVolume(name: string): Volume {
  return {
    name,
    projected: {
      defaultMode: volumeMode,
      sources: [
        { serviceAccountToken: { expirationSeconds: tokenExpirationSeconds, path: 'token' } },
        { configMap: { name: 'kube-root-ca.crt', items: [{ key: 'ca.crt', path: 'ca.crt' }] } },
        {
          downwardAPI: {
            items: [
              {
                path: 'namespace',
                fieldRef: { apiVersion: 'v1', fieldPath: 'metadata.namespace' },
              },
            ],
          },
        },
      ],
    },
  }
}
