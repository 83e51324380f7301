/** Bipartite matching by augmenting paths (Kuhn's algorithm). */

/** Whether one item can be taken from each list, without taking any item twice. */
export function canAssignDistinct<T>(lists: readonly (readonly T[])[]): boolean {
  const takenFrom = new Map<T, readonly T[]>()
  const assign = (list: readonly T[], visited: Set<T>): boolean =>
    list.some((item) => {
      if (visited.has(item)) return false
      visited.add(item)
      const other = takenFrom.get(item)
      if (other && !assign(other, visited)) return false
      takenFrom.set(item, list)
      return true
    })
  return lists.every((list) => assign(list, new Set()))
}
