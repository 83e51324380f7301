/**
 * Parses the AuthorizationConfiguration (apiserver.config.k8s.io/v1, v1beta1) passed with
 * `--authorization-config`. It lists authorizers in order, and allows multiple webhooks with match
 * conditions.
 * Source: k8s.io/apiserver pkg/apis/apiserver/validation (KEP-3221).
 */
import { durationAt, listAt, objectAt, fileTextAt } from '../../lib/api/meta/file-fields.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { parseConfigurationFile } from '../configuration-file.ts'
import { compileAuthorizerCondition, type WebhookRules } from './webhook-authorizer.ts'

export const plainModes = ['Node', 'RBAC', 'AlwaysAllow', 'AlwaysDeny'] as const
export type PlainMode = (typeof plainModes)[number]

/** A webhook whose kubeconfig has not been loaded yet. */
export interface ConfiguredWebhook extends WebhookRules {
  readonly type: 'Webhook'
  readonly kubeconfigFile: string
  readonly version: 'v1' | 'v1beta1'
  readonly timeoutMs: number
}

export type ConfiguredAuthorizer = { readonly type: PlainMode } | ConfiguredWebhook

const timeoutMsMax = 30_000

/** @throws Error naming the invalid field */
export function parseAuthorizationConfiguration(text: string): readonly ConfiguredAuthorizer[] {
  const { authorizers } = parseConfigurationFile(text, 'AuthorizationConfiguration', ['authorizers'])
  const names = new Set<string>()
  const list = listAt(authorizers, 'authorizers').map((item, index): ConfiguredAuthorizer => {
    const at = `authorizers[${index}]`
    const { type, name, webhook } = objectAt(item, at, ['type', 'name', 'webhook'])
    const text = fileTextAt(name, `${at}.name`)
    if (names.has(text)) throw new Error(`${at}.name: ${text} is duplicated`)
    names.add(text)
    if (type === 'Webhook') return webhookAt(webhook, `${at}.webhook`)
    const mode = plainModes.find((known) => known === type)
    if (!mode) throw new Error(`${at}.type: must be one of ${plainModes.join(', ')}, Webhook`)
    if (webhook !== undefined) throw new Error(`${at}.webhook: requires type Webhook`)
    return { type: mode }
  })
  const duplicate = list.find(
    ({ type }, i) => type !== 'Webhook' && list.findIndex((one) => one.type === type) < i,
  )
  if (duplicate) throw new Error(`authorizers: ${duplicate.type} is duplicated`)
  if (list.length === 0) throw new Error('authorizers: at least one is required')
  return list
}

function webhookAt(value: unknown, at: string): ConfiguredWebhook {
  const fields = objectAt(value, at, [
    'authorizedTTL',
    'unauthorizedTTL',
    'timeout',
    'subjectAccessReviewVersion',
    'matchConditionSubjectAccessReviewVersion',
    'failurePolicy',
    'connectionInfo',
    'matchConditions',
  ])
  const oneOf = <Text extends string>(field: string, allowed: readonly Text[]): Text => {
    const text = allowed.find((known) => known === fields[field])
    if (text === undefined) throw new Error(`${at}.${field}: must be one of ${allowed.join(', ')}`)
    return text
  }
  const timeoutMs = durationAt(fields['timeout'], `${at}.timeout`)
  if (timeoutMs > timeoutMsMax) throw new Error(`${at}.timeout: must be at most 30s`)
  const matchConditions = listAt(fields['matchConditions'], `${at}.matchConditions`).map((item, index) => {
    const fieldPath = `${at}.matchConditions[${index}]`
    const expression = fileTextAt(
      objectAt(item, fieldPath, ['expression'])['expression'],
      `${fieldPath}.expression`,
    )
    try {
      compileAuthorizerCondition(expression)
    } catch (error) {
      throw new Error(`${fieldPath}.expression: ${messageOf(error)}`, { cause: error })
    }
    return expression
  })
  if (matchConditions.length > 0) oneOf('matchConditionSubjectAccessReviewVersion', ['v1'])
  return {
    type: 'Webhook',
    kubeconfigFile: kubeconfigAt(fields['connectionInfo'], `${at}.connectionInfo`),
    version: oneOf('subjectAccessReviewVersion', ['v1', 'v1beta1']),
    timeoutMs,
    authorizedTtlMs: durationAt(fields['authorizedTTL'] ?? '5m', `${at}.authorizedTTL`),
    unauthorizedTtlMs: durationAt(fields['unauthorizedTTL'] ?? '30s', `${at}.unauthorizedTTL`),
    isFailureDenial: oneOf('failurePolicy', ['NoOpinion', 'Deny']) === 'Deny',
    matchConditions,
  }
}

function kubeconfigAt(value: unknown, at: string): string {
  const { type, kubeConfigFile } = objectAt(value, at, ['type', 'kubeConfigFile'])
  if (type !== 'KubeConfigFile') throw new Error(`${at}.type: must be KubeConfigFile`)
  const path = fileTextAt(kubeConfigFile, `${at}.kubeConfigFile`)
  if (!path.startsWith('/')) throw new Error(`${at}.kubeConfigFile: must be an absolute path`)
  return path
}
