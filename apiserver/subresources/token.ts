/**
 * POST serviceaccounts/{name}/token issues a short-lived token, optionally bound to a Pod, Secret or Node.
 * Source: k8s.io/kubernetes pkg/registry/core/serviceaccount/storage/token.go.
 */
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { decode } from '../../lib/api/meta/codec.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import { badRequest, conflict, invalid, methodNotSupported, notFound } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { TokenRequestSpec } from '../../lib/api/types.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { secrets } from '../../lib/api/core/secret.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { BoundObject, TokenSpec } from '../authn/service-account-tokens.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import { storageKeyOf } from '../storage/keys.ts'
import { admitted } from './admitted.ts'
import { encodedResponse } from '../verbs/encode.ts'
import { encodeContext, type ResourceExchange } from '../verbs/resource-exchange.ts'
import { checkNameAndNamespace, writeCall } from '../verbs/write-scope.ts'

const expirationSecondsMin = 600
const expirationSecondsMax = 2 ** 32
const expirationSecondsDefault = 3_600

/** @throws ApiError 400, 404, 405, 409, 422 */
export async function serveToken(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  if (request.info.verb !== 'create') throw methodNotSupported(request.kind, request.info.verb)
  const context = encodeContext(parts, request)
  const { dryRun } = writeCall(request, 'token').options
  const sent = await readTokenRequest(request)
  checkNameAndNamespace(request, sent)
  const given = await admitted(parts, request, { object: sent, dryRun })
  const account = await lookUp(parts, request, request.kind, request.info.name)
  if (!parts.tokens.isValidBinding(account))
    throw conflict(request.kind, request.info.name, 'the service account is being deleted')
  const { uid = account.metadata.uid } = given.metadata
  if (uid !== account.metadata.uid && parts.features.gates.TokenRequestServiceAccountUIDValidation)
    throw conflict(
      request.kind,
      request.info.name,
      `the UID in the token request (${uid}) does not match the UID of the service account (${account.metadata.uid})`,
    )
  const wanted = asKind('TokenRequest', given).spec
  const requested = expirationOf(wanted?.expirationSeconds)
  const seconds = Math.min(requested, await parts.tokens.signer.lifetimeSecondsMax())
  if (seconds < requested)
    request.warnings.push(`requested expiration of ${requested} seconds shortened to ${seconds} seconds`)
  const spec = await tokenSpec(parts, request, account, wanted, seconds)
  const { token, expiresMs } = await parts.tokens.issue(spec)
  const response = {
    kind: 'TokenRequest',
    apiVersion: 'authentication.k8s.io/v1',
    metadata: {
      name: request.info.name,
      namespace: request.info.namespace,
      creationTimestamp: formatTime(parts.platform.clock.wallMs()),
    },
    spec: {
      audiences: spec.audiences.length > 0 ? spec.audiences : parts.tokens.audiences,
      expirationSeconds: seconds,
      boundObjectRef: wanted?.boundObjectRef ?? null,
    },
    status: { token, expirationTimestamp: formatTime(expiresMs) },
  }
  return encodedResponse({ ...context.representation, as: 'none' }, 201, response)
}

async function readTokenRequest(request: ResourceExchange): Promise<KubeObject> {
  const bytes = await readBody(request.http.body)
  if (bytes.length === 0)
    return { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', metadata: {}, spec: {} }
  const expected = { group: 'authentication.k8s.io', version: 'v1', kind: 'TokenRequest' }
  return decode(bytes, request.http.headers['content-type'] ?? '', expected).object
}

function expirationOf(requested: number | undefined): number {
  if (requested === undefined) return expirationSecondsDefault
  if (requested >= expirationSecondsMin && requested <= expirationSecondsMax) return requested
  const problem =
    requested < expirationSecondsMin
      ? 'may not specify a duration less than 10 minutes'
      : 'may not specify a duration larger than 2^32 seconds'
  throw invalid({ group: 'authentication.k8s.io', resource: 'TokenRequest' }, '', [
    {
      type: 'FieldValueInvalid',
      field: 'spec.expirationSeconds',
      message: `Invalid value: ${requested}: ${problem}`,
    },
  ])
}

async function tokenSpec(
  parts: Parts,
  request: ResourceExchange,
  account: Persisted<KubeObject>,
  wanted: TokenRequestSpec | undefined,
  expirationSeconds: number,
): Promise<TokenSpec> {
  const base = {
    namespace: request.info.namespace,
    name: request.info.name,
    uid: account.metadata.uid,
    audiences: wanted?.audiences ?? [],
    expirationSeconds,
  }
  const reference = wanted?.boundObjectRef
  if (!reference) return { ...base, bound: undefined, node: undefined }
  const kind = boundKind(reference.kind ?? '')
  const target = { Pod: pods, Secret: secrets, Node: nodes }[kind]
  const object = await lookUp(parts, request, target, reference.name ?? '')
  if (reference.uid && reference.uid !== object.metadata.uid)
    throw conflict(
      target,
      reference.name ?? '',
      `the UID in the bound object reference (${reference.uid}) does not match the UID in record. The object might have been deleted and then recreated`,
    )
  if (kind === 'Pod') checkAccount(request, object)
  const bound: BoundObject = { kind, name: object.metadata.name, uid: object.metadata.uid }
  return { ...base, bound, node: kind === 'Pod' ? await nodeOf(parts, object) : undefined }
}

function boundKind(text: string): BoundObject['kind'] {
  if (text === 'Pod' || text === 'Secret' || text === 'Node') return text
  throw badRequest(`cannot bind token for serviceaccount to object kind ${JSON.stringify(text)}`)
}

function checkAccount(request: ResourceExchange, pod: KubeObject): void {
  const account = fieldOf(pod['spec'], 'serviceAccountName')
  if (account === request.info.name) return
  throw badRequest(
    `cannot bind token for serviceaccount ${JSON.stringify(request.info.name)} to pod running with different serviceaccount name.`,
  )
}

async function nodeOf(
  parts: Parts,
  pod: KubeObject,
): Promise<{ readonly name: string; readonly uid: string } | undefined> {
  const name = fieldOf(pod['spec'], 'nodeName')
  if (typeof name !== 'string' || name === '') return undefined
  const key = storageKeyOf(nodes, '', name)
  // As upstream does, read the Node from the cache. A stale copy is harmless, because the token's node claim
  // is only informational.
  const node = parts.cachers.peek(nodes, key) ?? (await parts.storage.get(key))
  return { name, uid: node?.object().metadata.uid ?? '' }
}

async function lookUp(
  parts: Parts,
  request: ResourceExchange,
  kind: { group: string; resource: string; storagePath: string; namespaced: boolean },
  name: string,
): Promise<Persisted<KubeObject>> {
  const stored = await parts.storage.get(storageKeyOf(kind, request.info.namespace, name))
  if (!stored) throw notFound(kind, name)
  return stored.object()
}
