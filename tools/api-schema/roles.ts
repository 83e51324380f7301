/** Builds the table of default roles and bindings from the files with which Kubernetes tests its own. */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'

const directory = 'plugin/pkg/auth/authorizer/rbac/bootstrappolicy/testdata'
const files = [
  'cluster-roles',
  'controller-roles',
  'namespace-roles',
  'cluster-role-bindings',
  'controller-role-bindings',
  'namespace-role-bindings',
]

interface RbacObject {
  readonly apiVersion: string
  readonly metadata: { readonly name: string; readonly annotations?: unknown }
}

export function renderRoles(root: string): string {
  const objects = files
    .flatMap((file): RbacObject[] => parse(readFileSync(`${root}/${directory}/${file}.yaml`, 'utf8')).items)
    // A distribution's tree may add roles of its own.
    .filter(({ metadata }) => !/openshift|service-ca-/.test(metadata.name))
    .map((object) =>
      JSON.stringify(object, (key, value) =>
        value === null || key === 'apiVersion' || key === 'annotations' ? undefined : value,
      ),
    )
  return `/** One object per line, as JSON without \`apiVersion\` and annotations. */\nexport const rbacText = \`[\n${objects.join(',\n')}\n]\`\n`
}
