package io.queuebox;

import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** Reads and writes objects of strings, so that the application is free to choose its JSON library. The database checks the syntax. */
final class Json {
    private static final Pattern TOKEN = Pattern.compile("\"(?:[^\"\\\\]++|\\\\.)*+\"|[\\[\\]{},:]");
    private static final Pattern ESCAPE = Pattern.compile("\\\\(u....|.)");
    private static final Pattern SPECIAL = Pattern.compile("[\"\\\\\\x00-\\x1f]");

    private Json() {
    }

    /** Returns the members of an object. A value that is not a string stays JSON, and null stays null. */
    static Map<String, String> read(String object) {
        var members = new LinkedHashMap<String, String>();
        String name = null;
        int depth = 0;
        int start = object.indexOf('{') + 1;
        for (var token = TOKEN.matcher(object); token.find();) {
            char first = object.charAt(token.start());
            if (depth == 1 && first == ':') {
                name = value(object.substring(start, token.start()).strip());
                start = token.end();
            } else if (depth == 1 && name != null && (first == ',' || first == '}')) {
                members.put(name, value(object.substring(start, token.start()).strip()));
                start = token.end();
            }
            depth += first == '{' || first == '[' ? 1 : first == '}' || first == ']' ? -1 : 0;
        }
        return members;
    }

    /** Returns a value that is equal for the same JSON, however a database has spaced, ordered and escaped it. */
    static Object comparable(String text) {
        String json = text.strip();
        if (!json.startsWith("{") && !json.startsWith("[")) {
            try {
                return json.length() > 1 && json.startsWith("\"") ? quote(value(json)) : new BigDecimal(json).stripTrailingZeros();
            } catch (IllegalArgumentException literal) {
                return json;
            }
        }
        var parts = new ArrayList<Object>();
        int depth = 0;
        int start = 1;
        for (var token = TOKEN.matcher(json); token.find();) {
            char first = json.charAt(token.start());
            if (depth == 1 && ",:]}".indexOf(first) >= 0) {
                parts.add(comparable(json.substring(start, token.start())));
                start = token.end();
            }
            depth += first == '{' || first == '[' ? 1 : first == '}' || first == ']' ? -1 : 0;
        }
        if (json.startsWith("[")) {
            return parts;
        }
        var members = new LinkedHashMap<Object, Object>();
        for (int index = 1; index < parts.size(); index += 2) {
            members.put(parts.get(index - 1), parts.get(index));
        }
        return members;
    }

    static String write(Map<String, String> members) {
        return members.entrySet().stream()
                .map(member -> quote(member.getKey()) + ":" + quote(member.getValue()))
                .collect(Collectors.joining(",", "{", "}"));
    }

    private static String value(String json) {
        if (!json.startsWith("\"")) {
            return json.equals("null") ? null : json;
        }
        return ESCAPE.matcher(json.substring(1, json.length() - 1)).replaceAll(escape -> Matcher.quoteReplacement(
                switch (escape.group(1).charAt(0)) {
                    case 'u' -> Character.toString(Integer.parseInt(escape.group(1).substring(1), 16));
                    case '/' -> "/";
                    default -> escape.group().translateEscapes();
                }));
    }

    private static String quote(String text) {
        return '"' + SPECIAL.matcher(text).replaceAll(found -> "\\\\u%04x".formatted((int) found.group().charAt(0))) + '"';
    }
}
