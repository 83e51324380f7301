/**
 * Resolves a container's uid and gids. Names are looked up in the image's /etc/passwd and /etc/group. Pure.
 * Source: OCI image-spec config.md, "User". SecurityContext overrides are always numeric.
 */
import type { ResolvedUser } from '../oci-runtime.ts'

export interface UserRequest {
  /** A name or a uid; empty is root. */
  readonly user: string
  /** Overrides the group. */
  readonly group: number | undefined
  readonly supplementalGroups: readonly number[]
  /** Ignore the user's memberships in the image's /etc/group. */
  readonly isStrict?: boolean
  /** The contents of the image's files; empty if they are missing. */
  readonly passwd: string
  readonly groups: string
}

/** @throws Error if the image has no such user */
export function resolveUser(request: UserRequest): ResolvedUser {
  const user = request.user || '0'
  const entries = parse(request.passwd)
  const byNumber = /^\d+$/.test(user)
  const entry = entries.find((fields) => (byNumber ? fields[2] === user : fields[0] === user))
  if (!byNumber && entry === undefined) {
    throw new Error(
      `unable to find user ${user}: no matching entries in the image's /etc/passwd; set a numeric runAsUser`,
    )
  }
  const uid = byNumber ? Number(user) : Number(entry?.[2])
  const gid = request.group ?? Number(entry?.[3] ?? 0)
  // containerd skips a group that has the user's own name.
  const named = parse(request.isStrict ? '' : request.groups)
    .filter(
      (fields) =>
        entry?.[0] !== undefined && fields[0] !== entry[0] && (fields[3] ?? '').split(',').includes(entry[0]),
    )
    .map((fields) => Number(fields[2]))
  const additionalGids = [...new Set([gid, ...named, ...request.supplementalGroups])].sort((a, b) => a - b)
  return { uid, gid, additionalGids }
}

function parse(text: string): readonly (readonly string[])[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => line.split(':'))
}
