/** The targets that stand for pods of an application under test. `node/ROLE` is the node of such a pod. */

/** `any` is a pod of the largest workload, and `secondary` is a ready pod other than the primary. */
export const applicationRoles = ['primary', 'secondary', 'any', 'all'] as const

export type ApplicationRole = (typeof applicationRoles)[number]

export function applicationRoleOf(target: unknown): ApplicationRole | undefined {
  return applicationRoles.find((role) => target === role || target === `node/${role}`)
}
