/**
 * Lets root access files with another user's permissions. That user can swap any path in their home for a
 * symlink, so root must not write there as itself and change the owner afterwards.
 */
import { userInfo } from 'node:os'
import type { Files } from '../files.ts'

export interface UserIds {
  readonly uid: number
  readonly gid: number
}

/**
 * `Files` is synchronous, so nothing else runs on this thread while the effective ids are changed. Other
 * threads share the ids, and must expect EACCES for a moment, as `liveIdentity` does for the load balancer's
 * thread.
 */
export function filesOfUser(files: Files, user: UserIds): Files {
  return new Proxy(files, {
    get:
      (target, name) =>
      (...args: readonly unknown[]): unknown =>
        asUser(user, () => Reflect.apply(Reflect.get(target, name), target, args)),
  })
}

/** The home directory according to the password database. */
export function homeOfUser(user: UserIds): string {
  return asUser(user, () => userInfo().homedir)
}

/**
 * Runs synchronous `work` with the user's ids. Calls cannot be nested. Each one interrupts every thread of
 * the process six times (nptl(7)), which is slow on a busy machine.
 */
export function asUser<T>({ uid, gid }: UserIds, work: () => T): T {
  const { getegid, getgroups, setegid, seteuid, setgroups } = process
  if (!getegid || !getgroups || !setegid || !seteuid || !setgroups)
    throw new Error('this system has no user ids')
  const ownGid = getegid()
  const ownGroups = getgroups()
  try {
    setgroups([gid])
    setegid(gid)
    seteuid(uid)
    return work()
  } finally {
    seteuid(0)
    setegid(ownGid)
    setgroups(ownGroups)
  }
}
