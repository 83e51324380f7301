/**
 * CustomResourceDefinition (apiextensions.k8s.io/v1): a user-defined resource type.
 *
 * Schemas are not validated here. They can be large, so the apiserver validates them incrementally
 * (`schema-validation.ts`).
 *
 * Source: apiextensions-apiserver pkg/apis/apiextensions/v1/defaults.go,
 * pkg/registry/customresourcedefinition.
 */
import { setClientDefaults } from '../admissionregistration/webhook-configuration.ts'
import { allMetadata } from '../kind.ts'
import { createdAtColumn, nameColumn } from '../meta/columns.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { CustomResourceConversion, CustomResourceDefinition } from '../types.ts'
import { definitionProblems, definitionUpdateProblems } from './definition-validation.ts'

function setDefaults(definition: CustomResourceDefinition): CustomResourceDefinition {
  const spec = definition.spec
  if (spec === undefined) return definition
  const kind = spec.names?.kind ?? ''
  const names = withDefaults(spec.names ?? { kind: '', plural: '' }, {
    singular: kind === '' ? undefined : kind.toLowerCase(),
    listKind: kind === '' ? undefined : `${kind}List`,
  })
  const versions =
    mapList(spec.versions, (version) => withDefaults(version, { served: false, storage: false })) ?? []
  return withFields(definition, {
    spec: withFields(spec, { names, versions, conversion: setConversionDefaults(spec.conversion) }),
  })
}

function setConversionDefaults(
  conversion: CustomResourceConversion = { strategy: 'None' },
): CustomResourceConversion {
  const { webhook } = conversion
  if (!webhook?.clientConfig) return conversion
  return withFields(conversion, {
    webhook: withFields(webhook, { clientConfig: setClientDefaults(webhook.clientConfig) }),
  })
}

/** Records the storage version in `status.storedVersions`. Objects can stay in that version indefinitely. */
function withStoredVersion(definition: CustomResourceDefinition): CustomResourceDefinition {
  const stored = definition.spec?.versions?.find(({ storage }) => storage)?.name
  const known = definition.status?.storedVersions ?? []
  if (stored === undefined || known.includes(stored)) return definition
  return { ...definition, status: { ...definition.status, storedVersions: [...known, stored] } }
}

export const customResourceDefinitions = defineKind<CustomResourceDefinition>({
  group: 'apiextensions.k8s.io',
  version: 'v1',
  kind: 'CustomResourceDefinition',
  resource: 'customresourcedefinitions',
  namespaced: false,
  definition: 'io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinition',
  statusKeeps: allMetadata,
  shortNames: ['crd', 'crds'],
  categories: ['api-extensions'],
  storagePath: 'apiextensions.k8s.io/customresourcedefinitions',
  hasStatus: true,
  hasGeneration: true,
  updatesUnconditionally: false,
  setDefaults,
  prepareForCreate: (definition) => withStoredVersion({ ...definition, status: {} }),
  prepareForUpdate: withStoredVersion,
  validate: definitionProblems,
  validateUpdate: definitionUpdateProblems,
  columns: [nameColumn(), createdAtColumn()],
})
