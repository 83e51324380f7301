/** ValidatingWebhookConfiguration (admissionregistration.k8s.io/v1): webhooks that can reject a request. */
import { mapList, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { ValidatingWebhookConfiguration } from '../types.ts'
import { setWebhookDefaults, validateWebhooks, webhookColumns } from './webhook-configuration.ts'

export const validatingWebhookConfigurations = defineKind<ValidatingWebhookConfiguration>({
  group: 'admissionregistration.k8s.io',
  version: 'v1',
  kind: 'ValidatingWebhookConfiguration',
  resource: 'validatingwebhookconfigurations',
  namespaced: false,
  definition: 'io.k8s.api.admissionregistration.v1.ValidatingWebhookConfiguration',
  categories: ['api-extensions'],
  hasGeneration: true,
  updatesUnconditionally: false,
  setDefaults: (configuration) =>
    withFields(configuration, {
      webhooks: mapList(configuration.webhooks, setWebhookDefaults),
    }),
  validate: ({ webhooks }, features) => validateWebhooks(webhooks, features),
  columns: webhookColumns(),
})
