"""A seeded application that uses all packages at once, and checks what they promise; see docs/internals/testing.md."""
