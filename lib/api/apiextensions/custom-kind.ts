/**
 * Builds a Kind from one version of a CustomResourceDefinition.
 *
 * Schemas are compiled on first use, so hundreds of idle CRDs cost little.
 *
 * Source: apiextensions-apiserver pkg/registry/customresource ({strategy,status_strategy,validator}.go),
 * pkg/apiserver/customresource_handler.go.
 */
import { allMetadata, type Kind, type KubeObject, type ScalePaths, type StoredForm } from '../kind.ts'
import { parseJsonPath } from '../meta/json-path.ts'
import { anyKind, defineKind, fullVerbs } from '../meta/kind-definition.ts'
import type {
  CustomResourceDefinition,
  CustomResourceDefinitionVersion,
  CustomResourceSubresourceScale,
} from '../types.ts'
import { customResourceProblems, updateProblems } from './custom-validation.ts'
import { asSchema, type CrdSchema } from './json-schema.ts'
import { numberFormatProblems } from './number-formats.ts'
import { printerColumns } from './printer-columns.ts'
import { normalizeResource } from './prune-and-default.ts'
import { compareVersions } from './versions.ts'

/** Converts custom resources to another version by calling the conversion webhook. */
export type ConvertObjects = (
  objects: readonly KubeObject[],
  apiVersion: string,
) => Promise<readonly KubeObject[]>

export interface CustomKindOptions {
  /** If unset, conversion changes only `apiVersion`. */
  readonly convert?: ConvertObjects | undefined
  /** The CRD is being deleted, so creates are rejected. */
  readonly isTerminating: boolean
}

const everything: CrdSchema = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true }

/** Returns a version's schema. A version without one preserves all fields. */
export function schemaOfVersion(
  definition: CustomResourceDefinition,
  version: CustomResourceDefinitionVersion,
): CrdSchema {
  const schema = version.schema?.openAPIV3Schema
  if (definition.spec.preserveUnknownFields === true)
    return { ...asSchema(schema ?? {}), 'x-kubernetes-preserve-unknown-fields': true }
  return schema === undefined ? everything : asSchema(schema)
}

/** One Kind per served version. */
export function customKinds(
  definition: CustomResourceDefinition,
  options: CustomKindOptions,
): readonly Kind[] {
  return definition.spec.versions
    .filter((version) => version.served)
    .map((version) => customKind(definition, version, options))
}

/** Builds the Kind for one version, even if that version is not served. */
export function customKind(
  definition: CustomResourceDefinition,
  version: CustomResourceDefinitionVersion,
  options: CustomKindOptions,
): Kind {
  const { group, scope } = definition.spec
  const names = definition.status?.acceptedNames ?? definition.spec.names
  const schema = schemaOfVersion(definition, version)
  const scale = version.subresources?.scale
  const hasStatus = version.subresources?.status !== undefined
  const problems = { schema, scale }
  return anyKind(
    defineKind<KubeObject>({
      group,
      version: version.name,
      kind: names.kind,
      resource: names.plural,
      singular: names.singular ?? names.kind.toLowerCase(),
      listKind: names.listKind ?? `${names.kind}List`,
      shortNames: names.shortNames ?? [],
      categories: names.categories ?? [],
      namespaced: scope === 'Namespaced',
      verbs: options.isTerminating ? fullVerbs.filter((verb) => verb !== 'create') : fullVerbs,
      isTerminating: options.isTerminating,
      definition: '',
      schema,
      schemaRevision: schemaRevisionOf(definition),
      storagePath: `${group}/${names.plural}`,
      storedForm: storedFormOf(definition, version, options.convert),
      hasStatus,
      statusKeeps: allMetadata,
      hasGeneration: true,
      updatesUnconditionally: false,
      ...(scale === undefined ? {} : { scale: scalePaths(scale) }),
      ...deprecationOf(definition, version),
      hasStrictFinalizers: false,
      setDefaults: (object) => normalizeResource(object, schema, { keepsNulls: true }),
      prepareForCreate: hasStatus ? withoutStatus : (object) => object,
      validate: (object, features, onCost) => [
        ...customResourceProblems(object, { ...problems, features, onCost }),
        ...numberFormatProblems(features, schema, object),
      ],
      judgesChanges: true,
      validateUpdate: (next, previous, features, onCost) => [
        ...updateProblems(next, previous, { ...problems, features, onCost }),
        ...numberFormatProblems(features, schema, next, previous),
      ],
      validateStatusUpdate: (next, previous, features, onCost) => [
        ...updateProblems(next, previous, { ...problems, features, onCost, part: 'status' }),
        ...numberFormatProblems(features, schema, next, previous),
      ],
      columns: printerColumns(version.additionalPrinterColumns),
      selectableFields: selectableFields(version),
    }),
  )
}

/**
 * Returns a text that changes when the CRD's spec changes, and when its deletion begins. The built-in CRDs of
 * metrics.k8s.io have no uid.
 */
export function schemaRevisionOf({ metadata }: Pick<KubeObject, 'metadata'>): string {
  return `${metadata.uid ?? ''}/${metadata.generation ?? 0}`
}

function withoutStatus(object: KubeObject): KubeObject {
  const { status: _status, ...rest } = object
  return rest
}

function pathSteps(path: string): readonly string[] {
  return path.replace(/^\./, '').split('.')
}

function scalePaths(scale: CustomResourceSubresourceScale): ScalePaths {
  return {
    specReplicas: pathSteps(scale.specReplicasPath),
    statusReplicas: pathSteps(scale.statusReplicasPath),
    selector: scale.labelSelectorPath ? pathSteps(scale.labelSelectorPath) : [''],
  }
}

function selectableFields(version: CustomResourceDefinitionVersion): Kind['selectableFields'] {
  const fields = (version.selectableFields ?? []).map(({ jsonPath }) => {
    const path = parseJsonPath(jsonPath)
    const text = (object: KubeObject) => {
      const [value] = path(object)
      return value === undefined || value === null ? '' : String(value)
    }
    return [jsonPath.replace(/^\./, ''), text] as const
  })
  return Object.fromEntries(fields)
}

/**
 * The CRD's deprecation warning. Default: `example.com/v1beta1 Widget is deprecated; use example.com/v1
 * Widget`.
 */
function deprecationOf(
  { spec }: CustomResourceDefinition,
  version: CustomResourceDefinitionVersion,
): { readonly deprecation?: string } {
  if (version.deprecated !== true) return {}
  if (version.deprecationWarning !== undefined) return { deprecation: version.deprecationWarning }
  const nameOf = (name: string) => `${spec.group}/${name} ${spec.names.kind}`
  const [better] = spec.versions
    .filter(({ served, deprecated }) => served && deprecated !== true)
    .map(({ name }) => name)
    .filter((name) => compareVersions(name, version.name) < 0)
    .sort(compareVersions)
  const instead = better === undefined ? '' : `; use ${nameOf(better)}`
  return { deprecation: `${nameOf(version.name)} is deprecated${instead}` }
}

/**
 * Converts between the stored and served versions. A read applies the defaults of the version that the object
 * was stored in, which may not be the current storage version. It then converts the object and prunes fields
 * unknown to the served version. A write converts in the other direction.
 */
function storedFormOf(
  definition: CustomResourceDefinition,
  version: CustomResourceDefinitionVersion,
  convert: ConvertObjects | undefined,
): StoredForm {
  const stored = definition.spec.versions.find(({ storage }) => storage) ?? version
  const schema = schemaOfVersion(definition, version)
  const storedSchema = schemaOfVersion(definition, stored)
  const own = `${definition.spec.group}/${version.name}`
  const apiVersion = `${definition.spec.group}/${stored.name}`
  const schemas = new Map(
    definition.spec.versions.map((each) => [
      `${definition.spec.group}/${each.name}`,
      schemaOfVersion(definition, each),
    ]),
  )
  const filled = (object: KubeObject) =>
    normalizeResource(object, schemas.get(object.apiVersion) ?? everything)
  const pruned = (object: KubeObject, to: CrdSchema) =>
    normalizeResource(object, to, { withoutDefaults: true })
  const read = (object: KubeObject) => {
    const defaulted = filled(object)
    return object.apiVersion === own ? defaulted : pruned({ ...defaulted, apiVersion: own }, schema)
  }
  const hasUnknownFields = (object: KubeObject) => {
    const unknownFields: string[] = []
    normalizeResource(object, schemas.get(object.apiVersion) ?? {}, { unknownFields })
    if (convert === undefined && object.apiVersion !== own)
      normalizeResource(object, schema, { unknownFields })
    return unknownFields.length > 0
  }
  if (convert === undefined)
    return {
      apiVersion,
      read,
      hasUnknownFields,
      write: (object) =>
        object.apiVersion === apiVersion ? object : pruned({ ...object, apiVersion }, storedSchema),
    }
  const convertTo = async (objects: readonly KubeObject[], to: string, by: CrdSchema) =>
    (await convert(objects, to)).map((object) => pruned(object, by))
  return {
    apiVersion,
    read,
    hasUnknownFields,
    write: async (object) => {
      if (object.apiVersion === apiVersion) return object
      const [converted] = await convertTo([object], apiVersion, storedSchema)
      return converted ?? object
    },
    convert: async (objects) => {
      const defaulted = objects.map(filled)
      const foreign = defaulted.filter((object) => object.apiVersion !== own)
      const converted = foreign.length === 0 ? [] : await convertTo(foreign, own, schema)
      const byObject = new Map(foreign.map((object, index) => [object, converted[index] ?? object]))
      return defaulted.map((object) => byObject.get(object) ?? object)
    },
  }
}
