/** A step violated a property. */
export class Violation extends Error {
  constructor(reason: string) {
    super(reason);
    this.name = 'Violation';
  }
}
