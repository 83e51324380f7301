/** Member positions on the ring, and intersection tests for links. Coordinates are in viewBox units. */

export interface ScreenPoint {
  readonly x: number
  readonly y: number
}

export interface LineSegment {
  readonly from: ScreenPoint
  readonly to: ScreenPoint
}

export const ringSize = { width: 440, height: 320 }

/** Clockwise from the top, on an ellipse that is stretched so that any number of members fills the height. */
export function positionOnRing(index: number, count: number): ScreenPoint {
  const { width, height } = ringSize
  if (count === 1) return { x: width / 2, y: height / 2 }
  const margin = 66
  const angleOf = (at: number) => (2 * Math.PI * at) / count
  const depth = (1 - Math.cos(angleOf(index))) / (1 - Math.cos(angleOf(Math.floor(count / 2))))
  return { x: width / 2 + 155 * Math.sin(angleOf(index)), y: margin + depth * (height - 2 * margin) }
}

export function crosses(one: LineSegment, other: LineSegment): boolean {
  return separates(one, other) && separates(other, one)
}

/** Whether the ends of `other` lie on different sides of the line through `from` and `to`. */
function separates({ from, to }: LineSegment, other: LineSegment): boolean {
  const side = ({ x, y }: ScreenPoint) => (to.x - from.x) * (y - from.y) - (to.y - from.y) * (x - from.x)
  return side(other.from) * side(other.to) < 0
}

/** The transform that puts the origin at `from` and the x axis towards `to`. */
export function along({ from, to }: LineSegment): string {
  return `translate(${from.x} ${from.y}) rotate(${(Math.atan2(to.y - from.y, to.x - from.x) * 180) / Math.PI})`
}

export function lengthOf({ from, to }: LineSegment): number {
  return Math.hypot(to.x - from.x, to.y - from.y)
}
