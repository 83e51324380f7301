/**
 * Defaulting, validation and printer columns shared by both kinds of webhook configuration.
 *
 * Source: kubernetes pkg/apis/admissionregistration/{v1/defaults,validation/validation}.go.
 */
import type { Features } from '../features.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import {
  checkEach,
  checkEnum,
  checkBounds,
  checkUnique,
  collect,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import type {
  MatchResources,
  MutatingWebhook,
  ObjectMeta,
  RuleWithOperations,
  ValidatingWebhook,
  WebhookClientConfig,
} from '../types.ts'
import { validateReviewVersions, validateWebhookClient } from './client-validation.ts'
import { validateMatchConditions } from './expressions.ts'
import { failurePolicies, matchPolicies, reinvocationPolicies, validateRule } from './match-validation.ts'

const timeoutSecondsMax = 30

const sideEffects = ['None', 'NoneOnDryRun']

function setRuleDefaults<R extends RuleWithOperations>(rule: R): R {
  return withDefaults<R, RuleWithOperations>(rule, { scope: '*' })
}

export function setMatchDefaults(match: MatchResources): MatchResources {
  const base = withDefaults(match, { matchPolicy: 'Equivalent', namespaceSelector: {}, objectSelector: {} })
  return withFields(base, {
    resourceRules: mapList(base.resourceRules, setRuleDefaults),
    excludeResourceRules: mapList(base.excludeResourceRules, setRuleDefaults),
  })
}

export function setClientDefaults(client: WebhookClientConfig): WebhookClientConfig {
  return client.service === undefined
    ? client
    : withFields(client, { service: withDefaults(client.service, { port: 443 }) })
}

export function setWebhookDefaults<W extends ValidatingWebhook>(webhook: W): W {
  const base = withDefaults<W, ValidatingWebhook>(webhook, {
    failurePolicy: 'Fail',
    matchPolicy: 'Equivalent',
    namespaceSelector: {},
    objectSelector: {},
    timeoutSeconds: 10,
  })
  return withFields<W, ValidatingWebhook>(base, {
    clientConfig: setClientDefaults(base.clientConfig ?? {}),
    rules: mapList(base.rules, setRuleDefaults),
  })
}

function validateWebhook(at: string, webhook: MutatingWebhook, features: Features): FieldErrors {
  return collect(
    requireText(`${at}.name`, webhook.name, (name) =>
      name.split('.').length < 3
        ? ['should be a domain with at least three segments separated by dots']
        : dns1123SubdomainProblems(name.replace(/\.$/, '')),
    ),
    validateReviewVersions(`${at}.admissionReviewVersions`, webhook.admissionReviewVersions),
    checkBounds(`${at}.timeoutSeconds`, webhook.timeoutSeconds, 1, timeoutSecondsMax),
    checkEach(`${at}.rules`, webhook.rules, validateRule),
    checkEnum(`${at}.failurePolicy`, webhook.failurePolicy, failurePolicies),
    checkEnum(`${at}.matchPolicy`, webhook.matchPolicy, matchPolicies),
    checkEnum(`${at}.reinvocationPolicy`, webhook.reinvocationPolicy, reinvocationPolicies),
    requireEnum(`${at}.sideEffects`, webhook.sideEffects, sideEffects),
    validateWebhookClient(`${at}.clientConfig`, webhook.clientConfig),
    validateLabelSelector(webhook.namespaceSelector, `${at}.namespaceSelector`),
    validateLabelSelector(webhook.objectSelector, `${at}.objectSelector`),
    validateMatchConditions(webhook.matchConditions, `${at}.matchConditions`, features),
  )
}

export function validateWebhooks(
  webhooks: readonly MutatingWebhook[] | undefined,
  features: Features,
): FieldErrors {
  return collect(
    checkEach('webhooks', webhooks, (at, webhook) => validateWebhook(at, webhook, features)),
    checkUnique('webhooks', webhooks, 'name'),
  )
}

interface Configuration {
  readonly metadata: ObjectMeta
  readonly webhooks?: readonly unknown[] | undefined
}

export function webhookColumns<C extends Configuration>(): readonly TableColumn<C>[] {
  return [
    nameColumn(),
    column('Webhooks', 'Number of webhooks.', ({ webhooks }) => (webhooks ?? []).length, { type: 'integer' }),
    ageColumn(),
  ]
}
