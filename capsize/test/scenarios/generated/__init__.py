"""The generated scenarios: `story.py` plays one, and the other files have a function for each value of a part.

`nemesis/parts.py` names the values, and says which combinations are fair.
"""
