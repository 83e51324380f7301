/**
 * Populates legacy Secrets of type `kubernetes.io/service-account-token` with a token, the CA and the
 * namespace, and deletes them with their ServiceAccount.
 * Source: Kubernetes pkg/controller/serviceaccount/tokens_controller.go, legacy claims.
 */
import { secrets } from '../lib/api/core/secret.ts'
import { serviceAccounts } from '../lib/api/core/service-account.ts'
import type { Secret, ServiceAccount } from '../lib/api/persisted.ts'
import { keyOf, splitKey } from '../lib/client/index.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import { accountTokenMethodOf, keyIdOf, signJwt } from '../lib/platform/cryptography/jwt.ts'
import {
  afterCacheMiss,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from './framework/controller.ts'
import { ignoreNotFound } from './framework/errors.ts'

export const tokenSecretType = 'kubernetes.io/service-account-token'
export const tokenSecrets = { fieldSelector: `type=${tokenSecretType}` }
export const accountNameAnnotation = 'kubernetes.io/service-account.name'
export const accountUidAnnotation = 'kubernetes.io/service-account.uid'

export interface ObservedTokenSecret {
  readonly secret: Secret
  /** The Secret's ServiceAccount, or undefined if it does not exist. */
  readonly account: ServiceAccount | undefined
  readonly rootCa: string
  readonly sign: (claims: Readonly<Record<string, string>>) => string
}

export type TokenAction =
  | { readonly type: 'none' }
  | { readonly type: 'delete' }
  | { readonly type: 'update'; readonly secret: Secret }

/** Decides whether to populate or delete a token Secret. Pure except for signing. */
export function planTokenSecret({ secret, account, rootCa, sign }: ObservedTokenSecret): TokenAction {
  if (secret.type !== tokenSecretType || secret.metadata.deletionTimestamp !== undefined)
    return { type: 'none' }
  const uid = secret.metadata.annotations?.[accountUidAnnotation]
  if (!account || (uid !== undefined && uid !== account.metadata.uid)) return { type: 'delete' }
  const { name, namespace = '' } = secret.metadata
  const accountUid = account.metadata.uid
  const data: Record<string, string> = { ...secret.data }
  const isComplete = data.token && data['ca.crt'] === toBase64(rootCa) && data.namespace && uid !== undefined
  if (isComplete) return { type: 'none' }
  const accountName = account.metadata.name
  data.token ||= toBase64(
    sign({
      iss: 'kubernetes/serviceaccount',
      'kubernetes.io/serviceaccount/namespace': namespace,
      'kubernetes.io/serviceaccount/secret.name': name,
      'kubernetes.io/serviceaccount/service-account.name': accountName,
      'kubernetes.io/serviceaccount/service-account.uid': accountUid,
      sub: `system:serviceaccount:${namespace}:${accountName}`,
    }),
  )
  data['ca.crt'] = toBase64(rootCa)
  data.namespace = toBase64(namespace)
  const annotations = { ...secret.metadata.annotations, [accountUidAnnotation]: accountUid }
  return { type: 'update', secret: { ...secret, metadata: { ...secret.metadata, annotations }, data } }
}

function toBase64(text: string): string {
  return Buffer.from(text).toString('base64')
}

/** Does nothing without a private key. */
export const serviceAccountTokenController: Controller = {
  name: 'serviceaccount-token-controller',
  start: (context) => {
    const { serviceAccountPrivateKey } = context.config
    if (serviceAccountPrivateKey === undefined) return
    const queue = context.reconciler('serviceaccount-token', {
      reconcile: (key, signal) => reconcile(context, serviceAccountPrivateKey, key, signal),
    })
    const all = context.informer(secrets, tokenSecrets)
    const enqueue = (secret: Secret) => queue.add(keyOf(secret))
    const references = context.reconciler('serviceaccount-token-references', {
      reconcile: (key, signal) => removeReference(context, key, signal),
    })
    all.onChange({
      add: enqueue,
      update: (_, secret) => enqueue(secret),
      delete: (secret) =>
        references.add(`${keyOf(secret)}/${secret.metadata.annotations?.[accountNameAnnotation]}`),
    })
    context.informer(serviceAccounts).onChange({
      add: ({ metadata }) => all.list(metadata.namespace).forEach(enqueue),
      delete: ({ metadata }) => all.list(metadata.namespace).forEach(enqueue),
    })
  },
}

async function reconcile(
  context: ControllerContext,
  privateKey: string,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | void> {
  const { namespace, name } = splitKey(key)
  const secret = context.informer(secrets, tokenSecrets).get(namespace, name)
  if (!secret) return
  const accountName = secret.metadata.annotations?.[accountNameAnnotation] ?? ''
  const accountUid = secret.metadata.annotations?.[accountUidAnnotation]
  const named = context.informer(serviceAccounts).get(namespace, accountName)
  const cached = accountUid === undefined || named?.metadata.uid === accountUid ? named : undefined
  const accounts = context.client.resource(serviceAccounts, namespace)
  // Confirm a missing or replaced ServiceAccount with a live read before deleting its token.
  const account =
    cached ?? (accountName === '' ? undefined : await ignoreNotFound(accounts.get(accountName, { signal })))
  const { crypto } = context.platform
  const sign = (claims: Readonly<Record<string, string>>): string => {
    const publicKey = crypto.publicKeyOf(privateKey)
    const method = accountTokenMethodOf(crypto, publicKey)
    return signJwt(crypto, { method, privateKey, keyId: keyIdOf(crypto, publicKey) }, claims)
  }
  const action = planTokenSecret({ secret, account, rootCa: context.config.rootCa, sign })
  const resource = context.client.resource(secrets, namespace)
  const { uid, resourceVersion } = secret.metadata
  if (action.type === 'update') await ignoreNotFound(resource.update(action.secret, { signal }))
  if (action.type === 'delete') {
    await ignoreNotFound(resource.delete(name, { preconditions: { uid, resourceVersion }, signal }))
  }
  sometimes('tokens: a live read finds an account that the cache lacks', Boolean(account && !cached))
  if (account && !cached) return afterCacheMiss
}

/** Takes a deleted token out of its account's `secrets`. The key is `namespace/secret/account`. */
async function removeReference(context: ControllerContext, key: string, signal: AbortSignal): Promise<void> {
  const [namespace, secretName = '', accountName = ''] = key.split('/')
  const account = context.informer(serviceAccounts).get(namespace, accountName)
  if (!account?.secrets?.some(({ name }) => name === secretName)) return
  if (context.informer(secrets, tokenSecrets).get(namespace, secretName)) return
  const next = { ...account, secrets: account.secrets.filter(({ name }) => name !== secretName) }
  await ignoreNotFound(context.client.resource(serviceAccounts, namespace).update(next, { signal }))
}
