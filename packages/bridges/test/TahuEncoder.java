// Encodes metrics with Tahu's Java library, for sparkplug-java.test.ts.
//
// Each line of the input is a metric: its name, its type and its values, separated by tabs. The output has four payloads
// in base64: a birth, data with only aliases and values, and that data compressed with DEFLATE and with GZIP.

import java.io.*;
import java.lang.reflect.Array;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.*;
import org.eclipse.tahu.message.SparkplugBPayloadEncoder;
import org.eclipse.tahu.message.model.*;
import org.eclipse.tahu.util.*;

public class TahuEncoder {
  static MetricDataType typeOf(String name) throws Exception {
    return (MetricDataType) MetricDataType.class.getField(name).get(null);
  }

  static Object scalar(String type, String text) {
    return switch (type) {
      case "Int8" -> Byte.valueOf(text);
      case "Int16", "UInt8" -> Short.valueOf(text);
      case "Int32", "UInt16" -> Integer.valueOf(text);
      case "Int64", "UInt32" -> Long.valueOf(text);
      case "UInt64" -> new BigInteger(text);
      case "Float" -> Float.valueOf(text);
      case "Double" -> Double.valueOf(text);
      case "Boolean" -> Boolean.valueOf(text);
      case "DateTime" -> Date.from(Instant.parse(text));
      case "Bytes" -> Base64.getDecoder().decode(text);
      case "File" -> new org.eclipse.tahu.message.model.File("a.png", Base64.getDecoder().decode(text));
      default -> text;
    };
  }

  /** The values of a dataset or a template are pairs of a type and a text. The type also names the column or member. */
  static Object value(String type, List<String> texts) throws Exception {
    if (texts.isEmpty()) return null;
    if (type.endsWith("Array")) {
      Object[] values = texts.stream().map(text -> scalar(type.replace("Array", ""), text)).toArray();
      return Arrays.asList(values).toArray((Object[]) Array.newInstance(values[0].getClass(), 0));
    }
    if (type.equals("DataSet")) {
      var dataSet = new DataSet.DataSetBuilder(texts.size() / 2);
      var row = new Row(new ArrayList<Value<?>>());
      for (int i = 0; i < texts.size(); i += 2) {
        var column = DataSetDataType.valueOf(texts.get(i));
        dataSet.addColumnName(texts.get(i)).addType(column);
        row.addValue(new Value<>(column, scalar(texts.get(i), texts.get(i + 1))));
      }
      return dataSet.addRow(row).createDataSet();
    }
    if (type.equals("Template")) {
      var template = new Template.TemplateBuilder().templateRef("Motor").definition(false);
      for (int i = 0; i < texts.size(); i += 2) {
        Object member = scalar(texts.get(i), texts.get(i + 1));
        template.addMetric(new Metric.MetricBuilder(texts.get(i), typeOf(texts.get(i)), member).createMetric());
      }
      return template.createTemplate();
    }
    return scalar(type, texts.get(0));
  }

  public static void main(String[] arguments) throws Exception {
    var birth = new SparkplugBPayload.SparkplugBPayloadBuilder(0L).setTimestamp(new Date());
    var data = new SparkplugBPayload.SparkplugBPayloadBuilder(1L).setTimestamp(new Date());
    var stale = new PropertySet.PropertySetBuilder()
        .addProperty("engUnit", new PropertyValue<>(PropertyDataType.String, "bar"))
        .addProperty("Quality", new PropertyValue<>(PropertyDataType.Int32, 500))
        .createPropertySet();
    long alias = 0;
    for (String line : new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines().toList()) {
      List<String> fields = List.of(line.split("\t", -1));
      var type = typeOf(fields.get(1));
      Object value = value(fields.get(1), fields.subList(2, fields.size()));
      birth.addMetric(new Metric.MetricBuilder(fields.get(0), type, value).alias(alias).createMetric());
      data.addMetric(new Metric.MetricBuilder(alias++, type, value).properties(stale).createMetric());
    }
    var encoder = new SparkplugBPayloadEncoder();
    var base64 = Base64.getEncoder();
    System.out.println(base64.encodeToString(encoder.getBytes(birth.createPayload(), false)));
    System.out.println(base64.encodeToString(encoder.getBytes(data.createPayload(), true)));
    for (var algorithm : List.of(CompressionAlgorithm.DEFLATE, CompressionAlgorithm.GZIP))
      System.out.println(base64.encodeToString(encoder.getBytes(PayloadUtil.compress(data.createPayload(), algorithm, true), false)));
  }
}
